/**
 * Makes a job's code deterministic, blocks its accidental side effects, and inspects its objects.
 * The only Stormglass package that it depends on is `jvm`.
 *
 * <ul>
 *   <li>Context: {@link Sandbox} holds the current request, its first {@link Failure}, and the
 *       running {@link Operator}, which collects each {@link Influence} on its output.
 *   <li>Classes: {@link JobCode} reads {@link Jars}, and creates a {@link WorkerLoader} per
 *       simulated process. {@link Packages} separates user classes from libraries.
 *   <li>Hooks: the JDK is patched, and {@link Bytecode} rewrites the job.
 *   <li>Determinism: {@link Time}, {@link Randomness} and {@link Threads}, which run under the
 *       {@link ThreadScheduler}.
 *   <li>Side effects: {@link Guard} for the network and processes, {@link RunFolder} for files, and
 *       {@link Watchdog} for hangs. A hostile jar is out of scope.
 *   <li>Inspection: {@link Texts} and {@link Views} print values. {@link Fields}, {@link CodeScan},
 *       {@link Comparison} and {@link Keys} find root causes. All use {@link Reflection}.
 * </ul>
 */
package stormglass.sandbox;
