package pitfalls;

import common.Numbers;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.api.common.functions.MapFunction;

/** Counts in a static field, which is lost with its worker and is not rolled back on others. */
public class CountInStaticField implements MapFunction<Long, String> {
    private static final Map<Long, Long> COUNTS = new HashMap<>();

    @Override
    public String map(Long number) {
        long key = Numbers.key(number);
        return key + ": " + COUNTS.merge(key, 1L, Long::sum);
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new CountInStaticField()));
    }
}
