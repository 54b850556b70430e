package connectors;

import org.apache.flink.api.common.functions.OpenContext;
import org.apache.flink.api.common.state.ValueState;
import org.apache.flink.api.common.state.ValueStateDescriptor;
import org.apache.flink.connector.jdbc.JdbcConnectionOptions.JdbcConnectionOptionsBuilder;
import org.apache.flink.connector.jdbc.JdbcExactlyOnceOptions;
import org.apache.flink.connector.jdbc.JdbcExecutionOptions;
import org.apache.flink.connector.jdbc.core.datastream.sink.JdbcSink;
import org.apache.flink.connector.jdbc.core.datastream.sink.JdbcSinkBuilder;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.functions.KeyedProcessFunction;
import org.apache.flink.util.Collector;
import org.postgresql.xa.PGXADataSource;

/** Writes numbers to the tables of `tables.sql`. */
public class Jdbc {
    private static final String URL = System.getProperty("url", "jdbc:postgresql://db/shop");
    private static final String UPSERT =
            "INSERT INTO counts (id, n) VALUES (?, ?) ON CONFLICT (id) DO UPDATE SET n = ";

    private static JdbcSinkBuilder<Long> sink(String sql) {
        return JdbcSink.<Long>builder()
                .withExecutionOptions(JdbcExecutionOptions.builder()
                        .withBatchIntervalMs(300)
                        .withMaxRetries(0)
                        .build())
                .withQueryStatement(sql, (statement, number) -> {
                    statement.setLong(1, number % 10);
                    statement.setLong(2, number);
                });
    }

    private static JdbcSink<Long> plain(String sql) {
        return plain(URL, sql);
    }

    private static JdbcSink<Long> plain(String url, String sql) {
        return sink(sql)
                .buildAtLeastOnce(
                        new JdbcConnectionOptionsBuilder().withUrl(url).build());
    }

    private static JdbcSink<Long> xa(String table) {
        var options = JdbcExactlyOnceOptions.builder()
                .withTransactionPerConnection(true)
                .build();
        return sink("INSERT INTO " + table + " (id, n) VALUES (?, ?)")
                .buildExactlyOnce(options, () -> {
                    PGXADataSource source = new PGXADataSource();
                    source.setUrl(URL);
                    return source;
                });
    }

    /** Emits a number twice if its key had none for a while, as after an outage. */
    static class RepeatsAfterPause extends KeyedProcessFunction<Long, Long, Long> {
        private transient ValueState<Long> last;

        @Override
        public void open(OpenContext context) {
            last = getRuntimeContext().getState(new ValueStateDescriptor<>("last", Long.class));
        }

        @Override
        public void processElement(Long number, Context context, Collector<Long> out)
                throws Exception {
            long now = context.timerService().currentProcessingTime();
            if (last.value() != null && now - last.value() > 1_000) {
                out.collect(number);
            }
            last.update(now);
            out.collect(number);
        }
    }

    public static void main(String[] arguments) throws Exception {
        var flink = StreamExecutionEnvironment.getExecutionEnvironment();
        flink.enableCheckpointing(1_000);
        var numbers = flink.fromSequence(1, 120).keyBy(number -> number % 10).map(number -> number);
        if (arguments[0].equals("stamped")) {
            numbers = numbers.keyBy(number -> number % 10).process(new RepeatsAfterPause());
        }
        numbers.sinkTo(
                        switch (arguments[0]) {
                            case "upsert" -> plain(UPSERT + "excluded.n");
                            case "newer", "two-dialects" ->
                                plain(UPSERT + "excluded.n WHERE excluded.n > counts.n");
                            case "stamped" -> plain(UPSERT + "excluded.n, at = now()");
                            case "adds" -> plain(UPSERT + "counts.n + excluded.n");
                            case "drawn" ->
                                sink("INSERT INTO drawn (id, n) VALUES (?, ?) ON CONFLICT (n) DO NOTHING")
                                        .withExecutionOptions(JdbcExecutionOptions.builder()
                                                .withMaxRetries(0)
                                                .build())
                                        .buildAtLeastOnce(new JdbcConnectionOptionsBuilder()
                                                .withUrl(URL)
                                                .build());
                            case "dialect" -> plain(UPSERT + "excluded.n RETURNING id");
                            default -> xa("log");
                        })
                .name("out");
        if (arguments[0].equals("two-xa")) {
            numbers.sinkTo(xa("second_log")).name("second");
        }
        if (arguments[0].equals("two-dialects")) {
            numbers.sinkTo(plain(
                            "jdbc:mysql://other/shop",
                            "INSERT INTO maxima VALUES (?, ?)"
                                    + " ON DUPLICATE KEY UPDATE n = GREATEST(n, VALUES(n))"))
                    .name("second");
        }
        flink.execute();
    }
}
