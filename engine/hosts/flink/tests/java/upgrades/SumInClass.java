package upgrades;

import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Its test renames the field, which changes the text of each row, too. */
public class SumInClass {
    public long total;

    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.getExecutionEnvironment();
        flink.fromSequence(1, 100)
                .map(SumInClass::of)
                .keyBy(sum -> 0)
                .reduce((sum, next) -> of(sum.total + next.total))
                .print();
        flink.execute();
    }

    private static SumInClass of(long number) {
        SumInClass sum = new SumInClass();
        sum.total = number;
        return sum;
    }
}
