package mistakes;

import org.apache.flink.table.functions.ScalarFunction;

/** A function for scripts, whose count a restart loses. */
public class CountingFunction extends ScalarFunction {
    private int calls;

    public Integer eval(Integer ignored) {
        return ++calls;
    }
}
