/**
 * Code shared by all JVM hosts. {@link Patches} inserts hooks into {@link ClassFiles}.
 * {@link AccessGuard} intercepts access to the machine, and {@link Unseeded} intercepts unseeded
 * random numbers.
 */
package stormglass.jvm;
