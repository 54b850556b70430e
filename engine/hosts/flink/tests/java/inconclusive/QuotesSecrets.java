package inconclusive;

import common.Numbers;
import org.apache.flink.api.common.functions.MapFunction;

/** Fails at each record, and quotes its argument and a variable of its environment. */
public class QuotesSecrets implements MapFunction<Long, String> {
    private final String argument;

    QuotesSecrets(String argument) {
        this.argument = argument;
    }

    @Override
    public String map(Long number) {
        throw new IllegalStateException(argument + " " + System.getenv("API_TOKEN"));
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new QuotesSecrets(arguments[0])));
    }
}
