package right;

import common.Numbers;
import java.util.HashMap;
import java.util.Map;
import org.apache.flink.api.common.functions.MapFunction;

/** Has a field that a restore empties, without an effect on the rows. */
public class CacheInField implements MapFunction<Long, String> {
    private final Map<Long, String> labels = new HashMap<>();

    @Override
    public String map(Long number) {
        return number + ": " + labels.computeIfAbsent(Numbers.key(number), key -> "key " + key);
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new CacheInField()));
    }
}
