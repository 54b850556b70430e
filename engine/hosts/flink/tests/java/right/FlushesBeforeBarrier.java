package right;

import common.Numbers;
import java.util.ArrayList;
import java.util.List;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.streaming.api.operators.AbstractStreamOperator;
import org.apache.flink.streaming.api.operators.OneInputStreamOperator;
import org.apache.flink.streaming.runtime.streamrecord.StreamRecord;

/** Sends a batch of all its keys before each barrier. It lacks `finish`: its input never ends. */
public class FlushesBeforeBarrier extends AbstractStreamOperator<List<Long>>
        implements OneInputStreamOperator<Long, List<Long>> {
    private List<Long> batch = new ArrayList<>();

    @Override
    public void processElement(StreamRecord<Long> record) {
        batch.add(record.getValue());
    }

    @Override
    public void prepareSnapshotPreBarrier(long checkpoint) {
        if (!batch.isEmpty()) {
            output.collect(new StreamRecord<>(batch));
            batch = new ArrayList<>();
        }
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.environment()
                .fromSequence(0, Long.MAX_VALUE - 1)
                .setParallelism(1)
                .keyBy(Numbers::key)
                .transform("batch", Types.LIST(Types.LONG), new FlushesBeforeBarrier())
                .flatMap((batch, out) -> batch.forEach(out::collect), Types.LONG));
    }
}
