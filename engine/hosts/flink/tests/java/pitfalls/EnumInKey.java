package pitfalls;

import common.Numbers;
import right.CountInState;

/** Has a key with an enum, whose hash code differs between processes. */
public class EnumInKey {
    public enum Parity {
        EVEN,
        ODD
    }

    public record Group(long key, Parity parity) {}

    private static Group group(long number) {
        return new Group(Numbers.key(number), number % 2 == 0 ? Parity.EVEN : Parity.ODD);
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.stream().keyBy(EnumInKey::group).map(new CountInState()));
    }
}
