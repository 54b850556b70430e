package stormglass.connectors;

import java.util.stream.IntStream;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.conversion.DataStructureConverter;
import org.apache.flink.table.data.conversion.DataStructureConverters;
import org.apache.flink.table.runtime.keyselector.RowDataKeySelector;
import org.apache.flink.table.runtime.typeutils.RowDataSerializer;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.RowType;
import org.apache.flink.table.types.utils.TypeConversions;
import org.apache.flink.types.Row;
import org.apache.flink.types.RowKind;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Texts;

/** Converts the elements of one stream, which may be a changelog, into printable rows. */
final class Rows {
    /** Converts internal rows to external ones; null unless the elements are RowData. */
    private final DataStructureConverter<Object, Object> table;
    /** Selects a row's primary key; null if the key is not known. */
    private final RowDataKeySelector primaryKey;

    private final Rows keys;

    Rows(TypeSerializer<?> type, RowDataKeySelector primaryKey) {
        this.table = type instanceof RowDataSerializer ? converter(tableType(type)) : null;
        this.primaryKey = primaryKey;
        this.keys = primaryKey == null
                ? null
                : new Rows(primaryKey.getProducedType().toRowSerializer(), null);
    }

    static DataType tableType(TypeSerializer<?> rowData) {
        LogicalType[] columns = Reflection.read(rowData, "types");
        return TypeConversions.fromLogicalToDataType(RowType.of(columns));
    }

    static DataStructureConverter<Object, Object> converter(DataType type) {
        DataStructureConverter<Object, Object> converter =
                DataStructureConverters.getConverter(type);
        converter.open(Contexts.loader());
        return converter;
    }

    /** Converts RowData to a list of column values, since the graph has no column names. */
    Object external(Object element) {
        if (table == null) {
            return element;
        }
        Row row = (Row) table.toExternal(element);
        return IntStream.range(0, row.getArity()).mapToObj(row::getField).toList();
    }

    JobSink.Row row(int sink, Object element) throws Exception {
        RowKind kind = RowKind.INSERT;
        Object value = external(element);
        if (element instanceof RowData row) {
            kind = row.getRowKind();
        } else if (element instanceof Row row) {
            kind = row.getKind();
            value = asInsertion(row);
        } else if (element instanceof Tuple2<?, ?> change
                && change.f0 instanceof Boolean adds
                && change.f1 instanceof Row row) {
            // `toRetractStream` emits tuples of a flag and a row.
            kind = adds ? RowKind.INSERT : RowKind.DELETE;
            value = asInsertion(row);
        }
        String key = primaryKey == null
                ? null
                : Texts.show(keys.external(primaryKey.getKey((RowData) element)));
        boolean retracts = kind == RowKind.DELETE || kind == RowKind.UPDATE_BEFORE;
        return new JobSink.Row(sink, key, Texts.show(value), retracts);
    }

    private static Row asInsertion(Row row) {
        Row copy = Row.copy(row);
        copy.setKind(RowKind.INSERT);
        return copy;
    }
}
