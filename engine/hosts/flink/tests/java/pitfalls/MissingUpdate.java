package pitfalls;

import common.Numbers;
import java.io.IOException;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;

/** Changes its state in place. That works on the heap, but RocksDB returns a copy. */
public class MissingUpdate extends RichMapFunction<Long, String> {
    public static class Tally {
        public long count;
    }

    private transient ValueState<Tally> tally;

    @Override
    public void open(OpenContext context) {
        tally = getRuntimeContext().getState(new ValueStateDescriptor<>("tally", Tally.class));
    }

    @Override
    public String map(Long number) throws IOException {
        if (tally.value() == null) {
            tally.update(new Tally());
        }
        Tally current = tally.value();
        current.count++;
        return Numbers.key(number) + ": " + current.count;
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new MissingUpdate()));
    }
}
