package pitfalls;

import common.Numbers;
import org.apache.flink.api.common.functions.MapFunction;

/** Keeps data in a field, which its threads write. */
public class OwnThread implements MapFunction<Long, String> {
    private volatile long latest;

    @Override
    public String map(Long number) {
        new Thread(() -> latest = number).start();
        return number + " after " + latest;
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new OwnThread()));
    }
}
