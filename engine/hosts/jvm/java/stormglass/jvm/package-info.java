/**
 * The parts that all hosts share. {@link Patches} puts hooks into {@link ClassFiles}. {@link
 * AccessGuard} finds each access to the machine, and {@link Unseeded} each draw without a seed.
 */
package stormglass.jvm;
