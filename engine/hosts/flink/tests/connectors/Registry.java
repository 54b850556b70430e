package connectors;

import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;

/** Copies records whose schemas are in Confluent's registry. */
public class Registry {
    public static void main(String[] arguments) {
        var flink = TableEnvironment.create(EnvironmentSettings.inStreamingMode());
        flink.executeSql(
                """
                CREATE TABLE orders (id BIGINT, item STRING) WITH (
                  'connector' = 'kafka', 'topic' = 'orders', 'properties.group.id' = 'copy',
                  'properties.bootstrap.servers' = 'kafka:9092',
                  'format' = 'avro-confluent', 'avro-confluent.url' = 'http://registry:8081')""");
        flink.executeSql("CREATE TABLE copies WITH ('topic' = 'copies') LIKE orders");
        flink.executeSql("INSERT INTO copies SELECT * FROM orders");
    }
}
