package upgrades;

import common.Numbers;
import right.CountInState;

/** Adds an operator. The counter keeps its uid, and therefore its state. */
public class AddedFilter {
    public static void main(String[] arguments) throws Exception {
        var counts = Numbers.keyed().map(new CountInState()).uid("counter");
        Numbers.print(counts.filter(row -> !row.isEmpty()));
    }
}
