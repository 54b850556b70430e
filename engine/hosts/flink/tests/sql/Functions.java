import java.util.concurrent.CompletableFuture;
import org.apache.flink.table.functions.AggregateFunction;
import org.apache.flink.table.functions.AsyncScalarFunction;
import org.apache.flink.table.functions.ScalarFunction;

/** The functions of `scripts.sql`. */
public class Functions {
    public static class Twice extends ScalarFunction {
        public Integer eval(Integer value) {
            return 2 * value;
        }
    }

    public static class Later extends AsyncScalarFunction {
        public void eval(CompletableFuture<Integer> result, Integer value) {
            new Thread(() -> result.complete(-value)).start();
        }
    }

    public static class Sum {
        public int total;
    }

    public static class Total extends AggregateFunction<Integer, Sum> {
        @Override
        public Sum createAccumulator() {
            return new Sum();
        }

        public void accumulate(Sum sum, Integer value) {
            sum.total += value;
        }

        @Override
        public Integer getValue(Sum sum) {
            return sum.total;
        }
    }

    public static class Unfit extends ScalarFunction {
        public Unfit() {
            throw new IllegalStateException("no defect of Flink");
        }

        public Integer eval(Integer value) {
            return value;
        }
    }
}
