package right;

import common.Numbers;

/** Drops all of its input. */
public class NoRows {
    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.stream().filter(number -> number < 0));
    }
}
