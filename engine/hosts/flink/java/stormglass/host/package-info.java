/**
 * Runs the operator chains of a Flink job in one thread, one call at a time. The simulator decides
 * the order and the time of the calls; `src/protocol.rs` defines them.
 *
 * <ul>
 *   <li>The {@link Agent} patches the JDK and libraries.
 *   <li>Requests: {@link Main} reads them. A {@link Session} has the tasks and snapshots of one
 *       run. {@link Effects} collects an answer, and {@link Failures} classifies exceptions.
 *   <li>Loading: {@link Load} runs `main` with {@link GraphCapture}. {@link Settings} refuses or
 *       overrides options. The result is a {@link Job} of {@link Chain}s, whose operators are
 *       named by their {@link Origin}.
 *   <li>Running: a {@link Task} has a {@link Stage} per operator, {@link Inputs} or a {@link
 *       SourceInput}, and an {@link Outlet} per edge. {@link Scheduler} and {@link Environments}
 *       replace the task manager.
 *   <li>State: {@link Backends} creates it, and {@link States} inspects it. {@link Restored}
 *       assigns {@link Snapshot}s to a {@link Deployment}. {@link Match} checks an upgrade.
 *   <li>Diagnosis: the shadow of a task is resumed instead of restored. It keeps its objects, and
 *       loses only what a correct job may lose, such as its {@link EventTime}.
 * </ul>
 */
package stormglass.host;
