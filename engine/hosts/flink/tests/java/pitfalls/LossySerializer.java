package pitfalls;

import common.Numbers;
import java.io.IOException;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;

/** Has state with a transient field, which the serializer leaves out. */
public class LossySerializer extends RichMapFunction<Long, String> {
    public static class Tally {
        public long count;
        public transient long sum;
    }

    private transient ValueState<Tally> tally;

    @Override
    public void open(OpenContext context) {
        tally = getRuntimeContext().getState(new ValueStateDescriptor<>("tally", Tally.class));
    }

    @Override
    public String map(Long number) throws IOException {
        Tally current = tally.value() == null ? new Tally() : tally.value();
        current.count++;
        current.sum += number;
        tally.update(current);
        return Numbers.key(number) + ": " + current.sum / current.count;
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new LossySerializer()));
    }
}
