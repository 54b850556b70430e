package stormglass.sql;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.IntStream;
import org.apache.flink.configuration.ConfigOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.GlobalConfiguration;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.table.api.DataTypes;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.catalog.Column;
import org.apache.flink.table.catalog.ResolvedSchema;
import org.apache.flink.table.catalog.UniqueConstraint;
import org.apache.flink.table.connector.ChangelogMode;
import org.apache.flink.table.factories.DynamicTableFactory;
import org.apache.flink.table.types.DataType;
import org.apache.flink.table.types.utils.DataTypeUtils;
import org.apache.flink.types.RowKind;
import org.apache.flink.util.TimeUtils;

/**
 * A table of a script: its options, including hints, and the positions of its physical columns in a
 * record.
 */
final class Table {
    static final ChangelogMode UPSERTS =
            mode(List.of(RowKind.INSERT, RowKind.UPDATE_AFTER, RowKind.DELETE));
    /** The leading field that holds the row kind, if neither the format nor a tombstone does. */
    private static final String KIND_COLUMN = "row_kind";

    /** The options, besides those of formats, that a table without a connector may have. */
    private static final Set<String> PLAIN_OPTIONS =
            Set.of("topic", "format", "changelog-mode", "scan.watermark.idle-timeout");

    final String name;
    final DynamicTableFactory.Context context;
    final ResolvedSchema schema;
    final Map<String, String> options;
    final List<DataTypes.Field> physical;
    final Connector connector;
    final Format format;
    /** Null if the records have no keys. */
    final Format keyFormat;
    /** Indexes in `physical`. Likewise, `inKey` and `inValue` list the columns in a record's key and value. */
    final int[] primaryKey;

    final int[] inKey;
    final int[] inValue;
    private final String connectorName;

    /** `catalogType` is null unless the catalog stores the rows of its tables. */
    Table(String name, DynamicTableFactory.Context context, String catalogType) {
        this.name = name;
        this.context = context;
        schema = context.getCatalogTable().getResolvedSchema();
        options = context.getCatalogTable().getOptions();
        physical = DataType.getFields(context.getPhysicalRowDataType());
        primaryKey = indexes(keyNames());
        connectorName = option("connector", Objects.requireNonNullElse(catalogType, ""));
        connector = family(catalogType);
        format = Format.find("", context)
                .or(() -> Format.find("value.", context))
                .filter(declared -> connector.hasFormat())
                .orElse(new Format(
                        connector == Connector.CDC ? "debezium-json" : "json", null, "", context));
        keyFormat = connector.isKafka() ? Format.find("key.", context).orElse(null) : null;
        checkRules();
        inKey = keyFormat == null
                ? new int[0]
                : connector == Connector.UPSERT_KAFKA
                        ? primaryKey
                        : indexes(List.of(options.get("key.fields").split(";")));
        boolean omitsKey = connector.isKafka()
                && choice("value.fields-include", "all", "except_key").equals("except_key");
        require(
                omitsKey || keyPrefix().isEmpty(),
                "'key.fields-prefix' needs 'value.fields-include' = 'EXCEPT_KEY'");
        inValue = allExcept(omitsKey ? inKey : new int[0]);
    }

    /** Classifies the table by its `connector` option, or else by its catalog and its other options. */
    private Connector family(String catalogType) {
        if (options.containsKey("connector")) {
            return Connector.named(connectorName);
        }
        boolean isPlain = options.keySet().stream()
                .allMatch(key ->
                        PLAIN_OPTIONS.contains(key) || Format.KNOWN.contains(key.split("\\.")[0]));
        return catalogType != null
                ? Connector.TABLE_FORMAT
                : isPlain ? Connector.NONE : Connector.UNKNOWN;
    }

    private void checkRules() {
        if (connector.isKafka() || connector == Connector.FILESYSTEM) {
            require(format.declared() != null, "it needs a format for its values");
        }
        require(
                keyFormat == null || !keyFormat.hasChanges(),
                "a key needs a format without changes");
        if (connector == Connector.KAFKA) {
            require(!hasKey() || format.hasChanges(), "a PRIMARY KEY needs a format with changes");
            require(
                    options.containsKey("key.fields") == (keyFormat != null),
                    "'key.format' and 'key.fields' need each other");
        } else if (connector == Connector.UPSERT_KAFKA) {
            require(hasKey() && keyFormat != null, "it needs a PRIMARY KEY and a 'key.format'");
            require(!format.hasChanges(), "it needs a format without changes");
        }
    }

    /** Checks a rule of the real connector. */
    void require(boolean holds, String rule) {
        if (!holds) {
            throw new ValidationException(
                    "table `" + context.getObjectIdentifier().getObjectName()
                            + "` has the connector '" + connectorName + "': " + rule);
        }
    }

    String option(String key, String fallback) {
        return options.getOrDefault(key, fallback);
    }

    /** Returns an option, which must be one of the lower-case `values`, or "" if it is not set. */
    String choice(String key, String... values) {
        String value = option(key, "").toLowerCase(Locale.ROOT);
        require(
                !options.containsKey(key) || List.of(values).contains(value),
                "'" + key + "' cannot be '" + value + "'; write one of "
                        + String.join(", ", values));
        return value;
    }

    Optional<Integer> number(String key) {
        return Configuration.fromMap(options)
                .getOptional(ConfigOptions.key(key).intType().noDefaultValue());
    }

    Optional<Duration> duration(String key) {
        return Optional.ofNullable(options.get(key)).map(TimeUtils::parseDuration);
    }

    boolean hasKey() {
        return primaryKey.length > 0;
    }

    private List<String> keyNames() {
        return schema.getPrimaryKey().map(UniqueConstraint::getColumns).orElse(List.of());
    }

    int[] indexes(List<String> columns) {
        List<String> names = physical.stream().map(DataTypes.Field::getName).toList();
        columns.forEach(column ->
                require(names.contains(column.strip()), "`" + column + "` is no physical column"));
        return columns.stream().map(String::strip).mapToInt(names::indexOf).toArray();
    }

    int[] allExcept(int[] omitted) {
        return IntStream.range(0, physical.size())
                .filter(at -> IntStream.of(omitted).noneMatch(other -> other == at))
                .toArray();
    }

    static ChangelogMode mode(Collection<RowKind> kinds) {
        ChangelogMode.Builder mode = ChangelogMode.newBuilder();
        kinds.forEach(mode::addContainedKind);
        return mode.build();
    }

    /** Returns the kinds of changes that a scan of the table produces. */
    ChangelogMode scanMode() {
        ChangelogMode ofFormat =
                format.hasChanges() ? ChangelogMode.all() : ChangelogMode.insertOnly();
        return switch (connector) {
            case UPSERT_KAFKA -> mode(List.of(RowKind.UPDATE_AFTER, RowKind.DELETE));
            case TABLE_FORMAT, UNKNOWN ->
                hasKey() && !format.hasChanges() ? ChangelogMode.upsert() : ofFormat;
            case NONE ->
                Map.of("upsert", ChangelogMode.upsert(), "all", ChangelogMode.all())
                        .getOrDefault(option("changelog-mode", ""), ofFormat);
            default -> ofFormat;
        };
    }

    /** Whether records need the field KIND_COLUMN. */
    boolean hasKindColumn() {
        return !scanMode().containsOnly(RowKind.INSERT)
                && !format.hasChanges()
                && keyFormat == null;
    }

    private String keyPrefix() {
        return keyFormat == null ? "" : option("key.fields-prefix", "");
    }

    DataType keyType() {
        return DataTypes.ROW(IntStream.of(inKey)
                        .mapToObj(physical::get)
                        .map(field -> {
                            String column = field.getName();
                            require(
                                    column.startsWith(keyPrefix()),
                                    "`" + column + "` lacks 'key.fields-prefix'");
                            return DataTypes.FIELD(
                                    column.substring(keyPrefix().length()), field.getDataType());
                        })
                        .toList())
                .notNull();
    }

    DataType valueType(int[] columns, boolean hasKind) {
        List<DataTypes.Field> fields = new ArrayList<>();
        if (hasKind) {
            fields.add(DataTypes.FIELD(KIND_COLUMN, DataTypes.STRING()));
        }
        IntStream.of(columns).mapToObj(physical::get).forEach(fields::add);
        return DataTypes.ROW(fields).notNull();
    }

    /** The declared types of the metadata, by key. */
    Map<String, DataType> metadata() {
        Map<String, DataType> types = new LinkedHashMap<>();
        schema.getColumns().stream()
                .filter(column -> metadataKey(column) != null)
                .forEach(column -> types.put(metadataKey(column), column.getDataType()));
        types.replaceAll((key, type) -> DataTypeUtils.removeTimeAttribute(type));
        return types;
    }

    /** Returns the key of a metadata column, or null for another kind of column. */
    static String metadataKey(Column column) {
        return column instanceof Column.MetadataColumn metadata
                ? metadata.getMetadataKey().orElse(column.getName())
                : null;
    }

    /** Fills in the protocol's ScriptTable, except for its uses. */
    ObjectNode describe(ObjectNode table) {
        List<String> names = schema.getColumnNames();
        Map<String, String> shown = new TreeMap<>(options);
        shown.keySet().removeIf(GlobalConfiguration::isSensitive);
        for (Column column : schema.getColumns()) {
            DataType type = DataTypeUtils.removeTimeAttribute(column.getDataType());
            table.withArray("columns")
                    .addObject()
                    .put("name", column.getName())
                    .put("data_type", type.toString())
                    .put("metadata", metadataKey(column))
                    .put("is_written", column.isPersisted())
                    .put(
                            "expression",
                            column instanceof Column.ComputedColumn computed
                                    ? computed.getExpression().asSummaryString()
                                    : null);
        }
        schema.getWatermarkSpecs().forEach(watermark -> table.putArray("watermark")
                .add(names.indexOf(watermark.getRowtimeAttribute()))
                .add(watermark.getWatermarkExpression().asSummaryString()));
        return table.put("name", name)
                .put("connector", connectorName)
                .put("format", format.name())
                .put("declared_name", context.getObjectIdentifier().getObjectName())
                .putPOJO("key", keyNames().stream().map(names::indexOf).toList())
                .putPOJO("options", shown);
    }
}
