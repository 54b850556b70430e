package stormglass.sql;

import java.util.HashMap;
import java.util.Map;
import org.apache.flink.table.catalog.CatalogDatabase;
import org.apache.flink.table.catalog.CatalogDatabaseImpl;
import org.apache.flink.table.catalog.GenericInMemoryCatalog;
import stormglass.sandbox.Reflection;

/**
 * A stub for the catalog of an external system. Every database exists in it, but only declared
 * tables do.
 */
final class OutsideCatalog extends GenericInMemoryCatalog {
    OutsideCatalog(String name, Map<String, String> options) {
        super(name, options.getOrDefault("default-database", DEFAULT_DB));
    }

    @Override
    public boolean databaseExists(String name) {
        Reflection.<Map<String, CatalogDatabase>>read(this, "databases")
                .putIfAbsent(name, new CatalogDatabaseImpl(new HashMap<>(), null));
        return true;
    }

    @Override
    public void createDatabase(String name, CatalogDatabase database, boolean ignoreIfExists) {}
}
