/**
 * Runs an unchanged `main` as several instances in one JVM, so that a seed repeats to the byte.
 *
 * <ul>
 *   <li>{@link Main} takes the simulator's commands, and answers through {@link Events}.
 *   <li>{@link Turns} lets one real thread, a {@link Strand}, run at a time on the virtual clock.
 *       Each belongs to an {@link Instance}, whose classes come from the {@link ClassPath}, and
 *       which has its own {@link Counters}.
 *   <li>The {@link Agent} patches the JDK, and the {@link Rewriter} all other code, to call {@link
 *       Hooks} for each wait, monitor, clock and draw. {@link KafkaClients} adapts that library.
 *   <li>Each socket is a {@link Link} of the simulated network: a {@link LinkSocket}, or a {@link
 *       LinkChannel} with a {@link LinkSelector}, which the {@link LinkProvider} makes.
 *   <li>{@link RunGuard} keeps the program from the machine.
 * </ul>
 */
package stormglass.turns;
