package right;

import common.Numbers;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.flink.api.common.functions.MapFunction;

/** Puts random numbers without a seed into its rows. */
public class DrawsRandom implements MapFunction<Long, String> {
    @Override
    public String map(Long number) {
        return number + ": " + ThreadLocalRandom.current().nextInt();
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new DrawsRandom()));
    }
}
