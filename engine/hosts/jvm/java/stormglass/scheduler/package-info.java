/**
 * Runs several instances of an unchanged application in one JVM under a deterministic scheduler, so
 * that the same seed reproduces the same run.
 *
 * <ul>
 *   <li>{@link Main} reads the simulator's commands, and answers through {@link Events}.
 *   <li>{@link Scheduler} runs one {@link ScheduledThread} at a time on the virtual clock. Each
 *       belongs to an {@link Instance}, whose classes come from the {@link ClassPath}, and which
 *       has its own {@link Counters}.
 *   <li>The {@link Agent} patches the JDK, and the {@link Rewriter} all other code, to call
 *       {@link Hooks} for each wait, monitor, clock reading and random number. {@link KafkaClients}
 *       patches the Kafka libraries.
 *   <li>Each socket is a {@link Link} of the simulated network: a {@link LinkSocket}, or a
 *       {@link LinkChannel} with a {@link LinkSelector}, which the {@link LinkProvider} creates.
 *   <li>{@link RunGuard} isolates the application from the machine.
 * </ul>
 */
package stormglass.scheduler;
