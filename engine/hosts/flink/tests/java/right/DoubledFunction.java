package right;

import org.apache.flink.table.functions.ScalarFunction;

/** A stateless SQL function. */
public class DoubledFunction extends ScalarFunction {
    public Integer eval(Integer number) {
        return number == null ? null : 2 * number;
    }
}
