package pitfalls;

import common.Numbers;
import org.apache.flink.api.common.functions.MapFunction;

/** Sets a static field in `main`, which runs on no worker. */
public class SetInMain implements MapFunction<Long, String> {
    private static long factor;

    @Override
    public String map(Long number) {
        return number + ": " + number * factor;
    }

    public static void main(String[] arguments) throws Exception {
        factor = 3;
        Numbers.print(Numbers.keyed().map(new SetInMain()));
    }
}
