/**
 * Makes a job's code repeatable, guards against its accidents, and inspects its objects. This
 * package depends on no other package of Stormglass than `jvm`.
 *
 * <ul>
 *   <li>Context: {@link Sandbox} has the current request, its first {@link Failure}, and the
 *       running {@link Operator}, which collects each {@link Influence} on its output.
 *   <li>Classes: {@link JobCode} reads {@link Jars}, and makes a {@link WorkerLoader} per simulated
 *       process. {@link Packages} tells the user's classes from libraries.
 *   <li>Hooks: the JDK is patched, and {@link Bytecode} rewrites the job.
 *   <li>Repetition: {@link Time}, {@link Randomness} and {@link Threads}, which take turns as
 *       {@link Strands}.
 *   <li>Accidents: {@link Guard} for the network and processes, {@link RunFolder} for files, and
 *       {@link Watchdog} for hangs. A hostile jar is out of scope.
 *   <li>Inspection: {@link Texts} and {@link Views} print values. {@link Fields}, {@link CodeScan},
 *       {@link Comparison} and {@link Keys} find causes. All use {@link Reflection}.
 * </ul>
 */
package stormglass.sandbox;
