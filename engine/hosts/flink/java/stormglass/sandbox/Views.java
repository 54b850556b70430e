package stormglass.sandbox;

import java.io.File;
import java.net.InetAddress;
import java.net.URI;
import java.net.URL;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.Calendar;
import java.util.Comparator;
import java.util.Currency;
import java.util.Date;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.TimeZone;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.apache.flink.api.java.tuple.Tuple;
import org.apache.flink.table.data.ArrayData;
import org.apache.flink.table.data.DecimalData;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.MapData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.StringData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.data.binary.BinarySection;
import org.apache.flink.table.data.binary.BinarySegmentUtils;
import org.apache.flink.table.types.logical.IntType;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.utils.LogicalTypeChecks;
import org.apache.flink.types.Row;
import stormglass.jvm.Unseeded;

/** Maps objects whose fields are caches or encodings to a printable view of their value. */
final class Views {
    private static final List<Class<?>> AS_STRING = List.of(
            CharSequence.class,
            Character.class,
            UUID.class,
            URI.class,
            URL.class,
            File.class,
            Path.class,
            Pattern.class,
            Locale.class,
            Currency.class,
            BitSet.class,
            InetAddress.class,
            Throwable.class,
            java.nio.charset.Charset.class,
            java.sql.Timestamp.class,
            StringData.class,
            TimestampData.class);
    /** Views by the suffix of a supertype's name, since the libraries come from the job's jars. */
    private static final Map<String, UnaryOperator<Object>> BY_SUPERTYPE = new LinkedHashMap<>();

    private static final ClassValue<UnaryOperator<Object>> BY_CLASS = new ClassValue<>() {
        @Override
        protected UnaryOperator<Object> computeValue(Class<?> type) {
            if (AS_STRING.stream().anyMatch(text -> text.isAssignableFrom(type))
                    || type.getPackageName().equals("java.time")
                    || type.getPackageName().equals("org.joda.time")) {
                return Object::toString;
            }
            return BY_SUPERTYPE.keySet().stream()
                    .filter(name -> Reflection.supertype(type, name) != null)
                    .findFirst()
                    .map(BY_SUPERTYPE::get)
                    .orElse(UnaryOperator.identity());
        }
    };

    /** Text that is JSON already. */
    record Json(String text) {}

    static {
        add(byte[].class, bytes -> new String(bytes, StandardCharsets.ISO_8859_1));
        add(ByteBuffer.class, bytes -> StandardCharsets.ISO_8859_1.decode(bytes.duplicate()));
        add(Class.class, type -> type.getName());
        add(Date.class, date -> Instant.ofEpochMilli(date.getTime()));
        add(Calendar.class, Calendar::toInstant);
        add(TimeZone.class, TimeZone::getID);
        add(Optional.class, optional -> optional.isPresent() ? optional.get() : null);
        add(AtomicReference.class, reference -> reference.get());
        add(AtomicBoolean.class, AtomicBoolean::get);
        add(Map.Entry.class, entry -> Arrays.asList(entry.getKey(), entry.getValue()));
        add(Random.class, random -> Unseeded.is(random) ? "(unseeded)" : random);
        add(Tuple.class, Views::tuple);
        add(Row.class, Views::row);
        add(DecimalData.class, DecimalData::toBigDecimal);
        add(GenericRowData.class, row -> Reflection.read(row, "fields"));
        add(BinarySection.class, binary -> HexFormat.of()
                .formatHex(BinarySegmentUtils.copyToBytes(
                        binary.getSegments(), binary.getOffset(), binary.getSizeInBytes())));
        BY_SUPERTYPE.put("jackson.databind.JsonNode", Views::json);
        BY_SUPERTYPE.put("gson.JsonElement", Views::json);
        BY_SUPERTYPE.put("org.json.JSONObject", object -> Reflection.read(object, "map"));
        BY_SUPERTYPE.put("avro.Schema", Views::json);
        BY_SUPERTYPE.put("iceberg.data.GenericRecord", row -> Reflection.read(row, "values"));
        BY_SUPERTYPE.put("avro.generic.IndexedRecord", Views::avro);
        BY_SUPERTYPE.put("avro.generic.GenericEnumSymbol", Object::toString);
        BY_SUPERTYPE.put("avro.generic.GenericFixed", fixed -> Reflection.ask(fixed, "bytes"));
        BY_SUPERTYPE.put("protobuf.MessageOrBuilder", Views::protobuf);
        BY_SUPERTYPE.put("protobuf.MessageLite", lite -> Reflection.ask(lite, "toByteArray"));
        BY_SUPERTYPE.put("protobuf.ByteString", bytes -> Reflection.ask(bytes, "toByteArray"));
        BY_SUPERTYPE.put(
                "protobuf.Descriptors$GenericDescriptor",
                descriptor -> Reflection.ask(descriptor, "getName"));
        BY_SUPERTYPE.put(
                ".AbstractParameterTool", parameters -> Reflection.ask(parameters, "toMap"));
        BY_SUPERTYPE.put("collect.Multimap", multimap -> Reflection.ask(multimap, "asMap"));
        BY_SUPERTYPE.put("scala.collection.Iterable", Views::scala);
    }

    /** Returns the view of an object, or the object itself if it needs none. */
    static Object view(Object value) {
        return BY_CLASS.get(value.getClass()).apply(value);
    }

    private static <T> void add(Class<T> type, Function<T, Object> view) {
        BY_SUPERTYPE.put(
                type.getName(),
                value -> type.isInstance(value) ? view.apply(type.cast(value)) : value);
    }

    private static Object json(Object tree) {
        return new Json(tree.toString());
    }

    /** Returns the fields of a tuple as an array, or the tuple itself if its subclass has further fields. */
    private static Object tuple(Tuple tuple) {
        Object[] fields = new Object[tuple.getArity()];
        Arrays.setAll(fields, tuple::getField);
        return Reflection.instanceFields(tuple.getClass()).size() > fields.length ? tuple : fields;
    }

    private static Object row(Row row) {
        Set<String> names = row.getFieldNames(true);
        if (names == null) {
            return IntStream.range(0, row.getArity()).mapToObj(row::getField).toArray();
        }
        Map<String, Object> fields = new LinkedHashMap<>();
        names.forEach(name -> fields.put(name, row.getField(name)));
        return fields;
    }

    private static Object avro(Object record) {
        Class<?> indexed = Reflection.supertype(record.getClass(), "avro.generic.IndexedRecord");
        Object schema = Reflection.ask(record, "getSchema");
        Map<Object, Object> fields = new LinkedHashMap<>();
        for (Object field : (List<?>) Reflection.ask(schema, "getFields")) {
            Object value = Reflection.call(indexed, record, "get", fields.size());
            fields.put(Reflection.ask(field, "name"), value);
        }
        return fields;
    }

    private static Object protobuf(Object message) {
        return new LinkedHashMap<>((Map<?, ?>) Reflection.ask(message, "getAllFields"));
    }

    private static Object scala(Object collection) {
        boolean isOrdered = Reflection.supertype(collection.getClass(), "collection.Seq") != null;
        List<Object> elements = new ArrayList<>();
        Object iterator = Reflection.ask(collection, "iterator");
        while ((boolean) Reflection.ask(iterator, "hasNext")) {
            elements.add(Reflection.ask(iterator, "next"));
        }
        if (!isOrdered) {
            elements.sort(Comparator.comparing(Texts::show));
        }
        return elements;
    }

    /** Converts a SQL value to plain collections. Binary rows do not know their own types. */
    static Object decode(Object value, LogicalType type) {
        List<LogicalType> parts = type.getChildren();
        if (value instanceof RowData row) {
            Map<Object, Object> fields = new LinkedHashMap<>();
            for (int i = 0; i < parts.size(); i++) {
                Object field =
                        RowData.createFieldGetter(parts.get(i).copy(true), i).getFieldOrNull(row);
                fields.put(
                        LogicalTypeChecks.getFieldNames(type).get(i), decode(field, parts.get(i)));
            }
            return fields;
        }
        if (value instanceof MapData map) {
            // A multiset has counts as its values.
            LogicalType valueType = parts.size() > 1 ? parts.get(1) : new IntType();
            Iterator<Object> values = elements(map.valueArray(), valueType).iterator();
            Map<Object, Object> entries = new HashMap<>();
            elements(map.keyArray(), parts.get(0)).forEach(key -> entries.put(key, values.next()));
            return entries;
        }
        return value instanceof ArrayData array ? elements(array, parts.get(0)) : value;
    }

    private static List<Object> elements(ArrayData array, LogicalType type) {
        ArrayData.ElementGetter getter = ArrayData.createElementGetter(type.copy(true));
        return IntStream.range(0, array.size())
                .mapToObj(i -> decode(getter.getElementOrNull(array, i), type))
                .toList();
    }
}
