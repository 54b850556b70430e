package right;

import common.Numbers;
import org.apache.flink.api.common.functions.MapFunction;

/** Puts the wall clock into its rows. */
public class ReadsClock implements MapFunction<Long, String> {
    @Override
    public String map(Long number) {
        return number + " at " + System.currentTimeMillis();
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new ReadsClock()));
    }
}
