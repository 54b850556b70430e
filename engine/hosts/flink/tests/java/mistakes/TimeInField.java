package mistakes;

import common.Numbers;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.api.common.functions.MapFunction;

/** Keeps the first time of each key in a field. Only a part that follows the clock shows it. */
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
