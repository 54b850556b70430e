package inconclusive;

import common.Numbers;
import org.apache.flink.api.common.functions.MapFunction;

/** Never returns from one of its records. */
public class EndlessLoop implements MapFunction<Long, String> {
    @Override
    public String map(Long number) {
        while (number == 7) {
            Thread.onSpinWait();
        }
        return number.toString();
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new EndlessLoop()));
    }
}
