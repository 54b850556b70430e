package inconclusive;

import common.Numbers;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.streaming.api.operators.StreamMap;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;
import org.apache.flink.util.Collector;

/** Emits heartbeats at timers and notifications. Both can follow a stopping savepoint. */
public class EmitsAfterStop extends KeyedProcessFunction<Long, Long, Long> {
    private static final long HEARTBEAT = -1;

    @Override
    public void processElement(Long number, Context context, Collector<Long> out) {
        long now = context.timerService().currentProcessingTime();
        for (long delay = 5; delay < 200; delay *= 5) {
            context.timerService().registerProcessingTimeTimer(now + delay);
        }
    }

    @Override
    public void onTimer(long time, OnTimerContext context, Collector<Long> out) {
        out.collect(HEARTBEAT);
    }

    static class AtCompletion extends StreamMap<Long, Long> {
        AtCompletion() {
            super(number -> number);
        }

        @Override
        public void notifyCheckpointComplete(long checkpoint) {
            output.collect(new StreamRecord<>(HEARTBEAT));
        }
    }

    public static void main(String[] arguments) throws Exception {
        var beats = Numbers.keyed().process(new EmitsAfterStop());
        Numbers.print(beats.transform("completion", Types.LONG, new AtCompletion()));
    }
}
