package stormglass.connectors;

import java.lang.invoke.SerializedLambda;
import java.util.Collection;
import java.util.Comparator;
import java.util.concurrent.CompletableFuture;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiter;
import org.apache.flink.api.connector.source.util.ratelimit.RateLimiterStrategy;
import org.apache.flink.connector.file.src.ContinuousEnumerationSettings;
import org.apache.flink.connector.file.src.FileSourceSplit;
import org.apache.flink.connector.file.src.assigners.FileSplitAssigner;
import org.apache.flink.connector.file.src.assigners.SimpleSplitAssigner;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Time;

/**
 * Prepares a source for recording: replaces its parts that wait in real time or that read files in
 * an undefined order.
 */
final class SinglePass {
    private SinglePass() {}

    /** Returns the replacement for one object inside a source, for `Parts.copy`. Without its continuous enumeration settings, a file source lists its files only once. */
    static Object exchange(Object part) {
        if (Parts.implementsInterface(part, RateLimiterStrategy.class)) {
            return new VirtualRate(pauseMs(part));
        }
        if (Parts.implementsInterface(part, FileSplitAssigner.Provider.class)) {
            return new FilesByName();
        }
        return part instanceof ContinuousEnumerationSettings ? null : part;
    }

    /** Returns the pause between two records, or 0 if the rate is unknown. `RateLimiterStrategy.perSecond` makes a lambda that holds its rate. */
    private static long pauseMs(Object strategy) {
        return strategy instanceof SerializedLambda lambda
                        && lambda.getCapturedArgCount() == 1
                        && lambda.getCapturedArg(0) instanceof Double perSecond
                ? Math.round(1000 / perSecond)
                : 0;
    }

    /** Lets virtual time pass before each record. */
    @SuppressWarnings("rawtypes")
    private record VirtualRate(long pauseMs) implements RateLimiterStrategy {
        @Override
        public RateLimiter createRateLimiter(int parallelism) {
            long[] due = {Sandbox.now()};
            return Reflection.stub(RateLimiter.class, (method, arguments) -> {
                if (method.equals("acquire")) {
                    due[0] += pauseMs;
                    Time.sleep(Math.max(0, due[0] - Sandbox.now()));
                }
                return CompletableFuture.completedFuture(null);
            });
        }
    }

    /** Assigns files in the order of their paths. */
    private record FilesByName() implements FileSplitAssigner.Provider {
        @Override
        public FileSplitAssigner create(Collection<FileSourceSplit> splits) {
            Comparator<FileSourceSplit> order = Comparator.comparing(
                            (FileSourceSplit split) -> split.path().toString())
                    .thenComparingLong(FileSourceSplit::offset);
            // This assigner begins with the last split.
            return new SimpleSplitAssigner(
                    splits.stream().sorted(order.reversed()).toList());
        }
    }
}
