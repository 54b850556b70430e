import java.nio.file.Path;
import java.util.Scanner;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.api.TableDescriptor;
import org.apache.flink.table.api.TableEnvironment;

/**
 * Times queries on a mini cluster, for {@code .ci/speed flink}. The argument declares the table. An
 * input line has a CSV file and a query, and its answer is the CPU time in seconds.
 */
public class QueryTimer {
    public static void main(String[] arguments) throws Exception {
        var options = new Configuration();
        options.setString("parallelism.default", "1");
        options.setString("execution.checkpointing.interval", "2s");
        options.setString(
                "execution.checkpointing.dir", Path.of("checkpoints").toUri().toString());
        var requests = new Scanner(System.in);
        while (requests.hasNext()) {
            double start = cpuSeconds();
            var tables = TableEnvironment.create(options);
            String file = " WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '%s')";
            tables.executeSql(
                    arguments[0] + file.formatted(Path.of(requests.next()).toUri()));
            var sink = TableDescriptor.forConnector("blackhole").build();
            tables.sqlQuery(requests.nextLine()).executeInsert(sink).await();
            System.out.println(cpuSeconds() - start);
        }
        System.exit(0);
    }

    private static double cpuSeconds() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow().toMillis() / 1e3;
    }
}
