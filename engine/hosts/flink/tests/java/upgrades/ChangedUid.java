package upgrades;

import common.Numbers;
import right.CountInState;

/** Gives the counter another uid: no operator claims the old state. */
public class ChangedUid {
    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new CountInState()).uid("counts"));
    }
}
