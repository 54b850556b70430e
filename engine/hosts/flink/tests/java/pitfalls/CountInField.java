package pitfalls;

import common.Numbers;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.functions.RichMapFunction;

/** Counts in a field that is not checkpointed. Its unrelated clock reading must not hide that. */
public class CountInField extends RichMapFunction<Long, String> {
    private final Map<Long, Long> counts = new HashMap<>();
    private long openedAt;

    @Override
    public void open(OpenContext context) {
        openedAt = System.currentTimeMillis();
    }

    @Override
    public String map(Long number) {
        long key = Numbers.key(number);
        return key + ": " + counts.merge(key, 1L, Long::sum);
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new CountInField()));
    }
}
