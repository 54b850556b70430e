package stormglass.sql;

import java.util.Locale;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.flink.api.common.serialization.DeserializationSchema;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.configuration.ConfigOption;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.table.connector.format.DecodingFormat;
import org.apache.flink.table.connector.format.EncodingFormat;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.factories.DeserializationFormatFactory;
import org.apache.flink.table.factories.DynamicTableFactory;
import org.apache.flink.table.factories.Factory;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.factories.SerializationFormatFactory;

/**
 * A Flink format for a table's keys or values. `declared` is the format that the table names, or
 * null.
 *
 * <p>`name` is the format in use: the declared one if it is in `KNOWN`, or else a JSON substitute.
 * `side` is the prefix of its options, such as `key.` or `value.`.
 */
record Format(String name, String declared, String side, DynamicTableFactory.Context context) {
    /** The formats in which the SQL engine can write input. */
    static final Set<String> KNOWN =
            Set.of("csv", "json", "debezium-json", "canal-json", "maxwell-json", "raw");

    private static final Pattern WITH_CHANGES =
            Pattern.compile("debezium|canal|maxwell|ogg|changelog|cdc");

    /** `side` is the prefix of the option `format`. */
    static Optional<Format> find(String side, DynamicTableFactory.Context context) {
        return Optional.ofNullable(context.getCatalogTable().getOptions().get(side + "format"))
                .map(declared -> declared.toLowerCase(Locale.ROOT))
                .map(declared -> new Format(substitute(declared), declared, side, context));
    }

    private static String substitute(String declared) {
        if (KNOWN.contains(declared)) {
            return declared;
        }
        return WITH_CHANGES.matcher(declared).find() ? "debezium-json" : "json";
    }

    boolean isSubstitute() {
        return !name.equals(declared);
    }

    /** Whether it is a changelog format, such as `debezium-json`. */
    boolean hasChanges() {
        return name.endsWith("-json");
    }

    DecodingFormat<DeserializationSchema<RowData>> decoding() {
        var factory = factory(DeserializationFormatFactory.class);
        return factory.createDecodingFormat(context, options(factory));
    }

    EncodingFormat<SerializationSchema<RowData>> encoding() {
        var factory = factory(SerializationFormatFactory.class);
        return factory.createEncodingFormat(context, options(factory));
    }

    private <T extends Factory> T factory(Class<T> type) {
        return FactoryUtil.discoverFactory(Format.class.getClassLoader(), type, name);
    }

    private Configuration options(Factory factory) {
        Configuration options = new Configuration();
        String prefix = side + name + ".";
        context.getCatalogTable().getOptions().forEach((key, value) -> {
            if (key.startsWith(prefix)) {
                options.setString(key.substring(prefix.length()), value);
            }
        });
        if (isSubstitute()) {
            options.setString("map-null-key.mode", "LITERAL");
        } else {
            FactoryUtil.validateUnconsumedKeys(
                    name,
                    options.keySet(),
                    factory.optionalOptions().stream()
                            .map(ConfigOption::key)
                            .collect(Collectors.toSet()));
        }
        return options;
    }
}
