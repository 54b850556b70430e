package pitfalls;

import org.apache.flink.table.functions.ScalarFunction;

/** A SQL function that loses its count at a restart. */
public class CountingFunction extends ScalarFunction {
    private int calls;

    public Integer eval(Integer ignored) {
        return ++calls;
    }
}
