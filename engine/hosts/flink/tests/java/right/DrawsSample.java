package right;

import common.Numbers;
import org.apache.flink.api.common.functions.FilterFunction;

/** Filters its rows at random. */
public class DrawsSample implements FilterFunction<Long> {
    @Override
    public boolean filter(Long number) {
        return Math.random() < 0.5;
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().filter(new DrawsSample()));
    }
}
