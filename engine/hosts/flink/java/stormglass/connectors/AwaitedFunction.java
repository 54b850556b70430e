package stormglass.connectors;

import java.util.Collection;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import org.apache.flink.api.common.functions.AbstractRichFunction;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RuntimeContext;
import org.apache.flink.api.common.functions.util.FunctionUtils;
import org.apache.flink.api.common.state.CheckpointListener;
import org.apache.flink.runtime.state.FunctionInitializationContext;
import org.apache.flink.runtime.state.FunctionSnapshotContext;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.functions.async.AsyncFunction;
import org.apache.flink.streaming.api.functions.async.ResultFuture;
import org.apache.flink.streaming.api.operators.StreamingRuntimeContext;
import org.apache.flink.streaming.api.operators.async.AsyncWaitOperatorFactory;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Influence;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;

/**
 * Wraps the job's AsyncFunction: waits in real time for each result, and delivers it at a seeded
 * virtual time.
 */
final class AwaitedFunction extends AbstractRichFunction
        implements AsyncFunction<Object, Object>, CheckpointedFunction, CheckpointListener {
    /** Bounds of the real time for which a call waits for its result. */
    private static final long SHORTEST_WAIT_MS = 1_000;

    private static final long LONGEST_WAIT_MS = 5_000;
    /** Upper bound of the virtual time until a result is delivered. */
    private static final long LONGEST_DELAY_MS = 50;
    /** Minimum number of attempts that fit into the timeout. */
    private static final long ATTEMPTS = 20;

    private final AsyncFunction<Object, Object> function;
    private final long timeoutMs;

    private AwaitedFunction(AsyncFunction<Object, Object> function, long timeoutMs) {
        this.function = function;
        this.timeoutMs = timeoutMs > 0 ? timeoutMs : Long.MAX_VALUE;
    }

    static void install(AsyncWaitOperatorFactory<?, ?> factory) {
        Reflection.write(
                factory,
                "asyncFunction",
                new AwaitedFunction(
                        Reflection.read(factory, "asyncFunction"),
                        Reflection.<Long>read(factory, "timeout")));
    }

    @Override
    @SuppressWarnings("unchecked")
    public void asyncInvoke(Object input, ResultFuture<Object> result) throws Exception {
        Sandbox.used(Influence.ASYNC_CALLS);
        long longest = Math.min(timeoutMs / ATTEMPTS, LONGEST_DELAY_MS);
        long delay = Sandbox.random().nextLong(longest + 1);
        CompletableFuture<Object> answer = new CompletableFuture<>();
        function.asyncInvoke(
                input,
                Reflection.stub(
                        ResultFuture.class, (method, arguments) -> answer.complete(arguments[0])));
        long wait = Math.max(SHORTEST_WAIT_MS, Math.min(timeoutMs, LONGEST_WAIT_MS));
        try {
            Object value = answer.get(wait, TimeUnit.MILLISECONDS);
            // No time passes within a step of a stepped session, so deliver the result at once.
            if (Sandbox.isStepped()) {
                deliver(value, result);
                return;
            }
            ((StreamingRuntimeContext) getRuntimeContext())
                    .getProcessingTimeService()
                    .registerTimer(Sandbox.now() + delay, time -> deliver(value, result));
        } catch (TimeoutException unanswered) {
            // If the job's own timeout has expired, Flink's timer calls `timeout` instead.
            if (wait < timeoutMs) {
                throw Sandbox.fail(
                        Failure.Kind.UNSUPPORTED,
                        "the asynchronous call for "
                                + Texts.brief(input) + " had no answer in " + wait
                                + " ms: each call "
                                + "must be answered before the next one is made");
            }
        }
    }

    @SuppressWarnings("unchecked")
    private static void deliver(Object answer, ResultFuture<Object> result) throws Exception {
        if (answer instanceof Throwable failure) {
            result.completeExceptionally(failure);
        } else if (answer == null || answer instanceof Collection) {
            result.complete((Collection<Object>) answer);
        } else {
            // In Flink 2, a result future can also be completed with a supplier.
            Class<?> supplier = Reflection.interfaceMethod(answer, "get", 0).getDeclaringClass();
            Reflection.invoke(ResultFuture.class.getMethod("complete", supplier), result, answer);
        }
    }

    @Override
    public void timeout(Object input, ResultFuture<Object> result) throws Exception {
        Sandbox.used(Influence.CLOCK);
        function.timeout(input, result);
    }

    @Override
    public void setRuntimeContext(RuntimeContext context) {
        super.setRuntimeContext(context);
        FunctionUtils.setFunctionRuntimeContext(function, context);
    }

    @Override
    public void open(OpenContext context) throws Exception {
        FunctionUtils.openFunction(function, context);
    }

    @Override
    public void close() throws Exception {
        FunctionUtils.closeFunction(function);
    }

    @Override
    public void initializeState(FunctionInitializationContext context) throws Exception {
        if (function instanceof CheckpointedFunction checkpointed) {
            checkpointed.initializeState(context);
        }
    }

    @Override
    public void snapshotState(FunctionSnapshotContext context) throws Exception {
        if (function instanceof CheckpointedFunction checkpointed) {
            checkpointed.snapshotState(context);
        }
    }

    @Override
    public void notifyCheckpointComplete(long checkpoint) throws Exception {
        if (function instanceof CheckpointListener listener) {
            listener.notifyCheckpointComplete(checkpoint);
        }
    }

    @Override
    public void notifyCheckpointAborted(long checkpoint) throws Exception {
        if (function instanceof CheckpointListener listener) {
            listener.notifyCheckpointAborted(checkpoint);
        }
    }
}
