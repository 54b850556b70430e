package pitfalls;

import common.Numbers;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.api.common.functions.MapFunction;

/** Keeps each key's first time in a field. The loss shows only in a clock-dependent column. */
public class TimeInField implements MapFunction<Long, String> {
    private final Map<Long, Long> times = new HashMap<>();

    @Override
    public String map(Long number) {
        times.putIfAbsent(Numbers.key(number), System.currentTimeMillis());
        return number + " since " + times.get(Numbers.key(number));
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new TimeInField()).rebalance());
    }
}
