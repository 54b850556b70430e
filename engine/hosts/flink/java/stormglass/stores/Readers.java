package stormglass.stores;

import static stormglass.sandbox.Reflection.send;

import java.io.Closeable;
import java.io.InputStream;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.function.Consumer;
import java.util.zip.GZIPInputStream;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.types.logical.RowType;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;

/**
 * Reads output files and tables back, using the libraries with which the job wrote them.
 *
 * <p>Those libraries are in the job's jars, so `send` calls their methods by reflection.
 */
final class Readers {
    private Readers() {}

    /**
     * Reads a file, whose format is detected from its first bytes. Returns null if it is unknown.
     */
    static List<String> file(Path file) throws Exception {
        byte[] bytes = Files.readAllBytes(file);
        String head = new String(bytes, 0, Math.min(4, bytes.length), StandardCharsets.ISO_8859_1);
        try (InputStream stream = Files.newInputStream(file)) {
            // The magic bytes of Parquet, Avro, gzip and ORC. A text file may start with "ORC" too.
            if (head.equals("PAR1")) {
                return parquet(file);
            } else if (head.equals("Obj\1")) {
                return avro(stream);
            } else if (head.startsWith("\37\213")) {
                return text(new GZIPInputStream(stream).readAllBytes());
            }
            return head.startsWith("ORC") && text(bytes) == null ? orc(file) : text(bytes);
        }
    }

    private static List<String> text(byte[] bytes) {
        try {
            String text = "" + StandardCharsets.UTF_8.newDecoder().decode(ByteBuffer.wrap(bytes));
            return text.indexOf(0) < 0 ? text.lines().toList() : null;
        } catch (CharacterCodingException notText) {
            return null;
        }
    }

    private static List<String> parquet(Path file) throws Exception {
        Object builder = send(
                type("parquet.hadoop.ParquetReader"),
                "builder",
                create("parquet.hadoop.example.GroupReadSupport"),
                hadoopPath(file));
        List<String> rows = new ArrayList<>();
        try (Closeable reader = send(builder, "build")) {
            for (Object row; (row = send(reader, "read")) != null; ) {
                rows.add(row.toString().strip().replaceAll("\n *", ", "));
            }
        }
        return rows;
    }

    private static List<String> avro(InputStream stream) throws Exception {
        Iterable<?> records = create(
                "avro.file.DataFileStream", stream, create("avro.generic.GenericDatumReader"));
        List<String> rows = new ArrayList<>();
        records.forEach(row -> rows.add(Texts.show(row)));
        return rows;
    }

    private static List<String> orc(Path file) throws Exception {
        Class<?> files = type("orc.OrcFile");
        Object settings = create("hadoop.conf.Configuration");
        Object options = send(files, "readerOptions", settings);
        Object reader = send(files, "createReader", hadoopPath(file), options);
        Object batch = send(send(reader, "getSchema"), "createRowBatch", 1);
        Object records = send(reader, "rows");
        List<String> rows = new ArrayList<>();
        while ((boolean) send(records, "nextBatch", batch)) {
            rows.add(batch.toString().replaceFirst("Column vector types.*\n", ""));
        }
        send(records, "close");
        return rows;
    }

    static List<String> iceberg(Path folder) throws Exception {
        Object table = send(create("iceberg.hadoop.HadoopTables"), "load", folder.toString());
        Object schema = send(table, "schema");
        List<?> columns = send(schema, "columns");
        Iterable<?> records =
                send(send(type("iceberg.data.IcebergGenerics"), "read", table), "build");
        List<String> rows = new ArrayList<>();
        for (Object record : records) {
            // With deletes, a record has further columns.
            var row = new LinkedHashMap<String, Object>();
            for (Object column : columns) {
                String name = send(column, "name");
                row.put(name, send(record, "getField", name));
            }
            rows.add(Texts.show(row));
        }
        return rows;
    }

    static List<String> paimon(Path folder) throws Exception {
        Object table = send(
                type("paimon.table.FileStoreTableFactory"),
                "create",
                create("paimon.fs.local.LocalFileIO"),
                create("paimon.fs.Path", "" + folder));
        Object schema = send(table, "rowType");
        RowType columns = send(type("paimon.flink.LogicalTypeConversion"), "toLogicalType", schema);
        Object builder = send(table, "newReadBuilder");
        Object plan = send(send(builder, "newScan"), "plan");
        Class<?> adapter = type("paimon.flink.FlinkRowData");
        List<String> rows = new ArrayList<>();
        Consumer<?> add = row -> rows.add(Texts.show((RowData) send(adapter, "new", row), columns));
        send(send(send(builder, "newRead"), "createReader", plan), "forEachRemaining", add);
        return rows;
    }

    private static Object hadoopPath(Path file) throws ClassNotFoundException {
        return create("hadoop.fs.Path", file.toUri());
    }

    private static <T> T create(String name, Object... arguments) throws ClassNotFoundException {
        return send(type(name), "new", arguments);
    }

    private static Class<?> type(String name) throws ClassNotFoundException {
        ClassLoader loader = Sandbox.job().mainLoader();
        try {
            return loader.loadClass("org.apache." + name);
        } catch (ClassNotFoundException absent) {
            if (!name.startsWith("avro.")) {
                throw absent;
            }
            return loader.loadClass("org.apache.flink.avro.shaded.org.apache." + name);
        }
    }
}
