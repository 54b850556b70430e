package stormglass.sql;

import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** The family of a table's connector. Mirrors the SQL engine's TableConnector. */
enum Connector {
    NONE(""),
    KAFKA("kafka"),
    UPSERT_KAFKA("upsert-kafka"),
    JDBC("jdbc"),
    CDC(".*-cdc"),
    FILESYSTEM("filesystem"),
    TABLE_FORMAT("paimon|iceberg|hudi|delta|fluss|hive|table-store"),
    GENERATOR("datagen|faker"),
    PRINT("print"),
    BLACKHOLE("blackhole"),
    UNKNOWN("(?s).*");

    private final Pattern names;

    Connector(String names) {
        this.names = Pattern.compile(names, Pattern.CASE_INSENSITIVE);
    }

    static Connector named(String name) {
        return Stream.of(values())
                .filter(family -> family.names.matcher(name).matches())
                .findFirst()
                .orElseThrow();
    }

    boolean isAny(Connector... families) {
        return List.of(families).contains(this);
    }

    boolean isKafka() {
        return isAny(KAFKA, UPSERT_KAFKA);
    }

    boolean hasFormat() {
        return isAny(NONE, KAFKA, UPSERT_KAFKA, FILESYSTEM, UNKNOWN);
    }

    boolean supportsLookup() {
        return isAny(NONE, JDBC, TABLE_FORMAT, GENERATOR, UNKNOWN);
    }
}
