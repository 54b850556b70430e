package inconclusive;

import common.Numbers;

/** Emits running sums of numbers whose order varies between parallel paths. */
public class DependsOnOrder {
    public static void main(String[] arguments) throws Exception {
        var spread = Numbers.stream().rebalance().map(number -> number + 1);
        Numbers.print(spread.keyBy(number -> number % 3).reduce(Long::sum));
    }
}
