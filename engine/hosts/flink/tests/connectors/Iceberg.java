package connectors;

import java.util.Map;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.runtime.typeutils.InternalTypeInfo;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.Schema;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.flink.CatalogLoader;
import org.apache.iceberg.flink.FlinkSchemaUtil;
import org.apache.iceberg.flink.TableLoader;
import org.apache.iceberg.flink.sink.FlinkSink;
import org.apache.iceberg.flink.sink.IcebergSink;
import org.apache.iceberg.types.Types;

/** Appends numbers to a table, with the sink that the argument names. */
public class Iceberg {
    public static void main(String[] arguments) throws Exception {
        var schema = new Schema(Types.NestedField.required(1, "n", Types.LongType.get()));
        var name = TableIdentifier.of("shop", "log");
        var catalog = CatalogLoader.rest(
                "lake",
                new Configuration(),
                Map.of("uri", "http://catalog:8181", "warehouse", "s3://shop/warehouse"));
        catalog.loadCatalog().createTable(name, schema);

        var flink = StreamExecutionEnvironment.getExecutionEnvironment();
        flink.enableCheckpointing(1_000);
        var rows = flink.fromSequence(1, 120)
                .map(
                        number -> (RowData) GenericRowData.of(number),
                        InternalTypeInfo.of(FlinkSchemaUtil.convert(schema)));
        TableLoader table = TableLoader.fromCatalog(catalog, name);
        if (arguments[0].equals("FlinkSink")) {
            FlinkSink.forRowData(rows).tableLoader(table).append();
        } else {
            IcebergSink.forRowData(rows).tableLoader(table).append();
        }
        flink.execute();
    }
}
