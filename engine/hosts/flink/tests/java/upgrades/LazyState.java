package upgrades;

import common.Numbers;
import java.io.IOException;
import org.apache.flink.api.common.functions.RichMapFunction;
import org.apache.flink.api.common.state.ValueStateDescriptor;

/** Registers its state only when it sees the number in its argument. */
public class LazyState extends RichMapFunction<Long, Long> {
    private final long rare;

    LazyState(long rare) {
        this.rare = rare;
    }

    @Override
    public Long map(Long number) throws IOException {
        var count = new ValueStateDescriptor<>("count", Long.class);
        return number == rare ? getRuntimeContext().getState(count).value() : number;
    }

    public static void main(String[] arguments) throws Exception {
        var function = new LazyState(Long.parseLong(arguments[0]));
        Numbers.print(Numbers.keyed().map(function).uid("counter"));
    }
}
