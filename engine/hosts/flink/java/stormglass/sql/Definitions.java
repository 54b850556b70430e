package stormglass.sql;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.TreeSet;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.flink.configuration.ExecutionOptions;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.api.internal.TableEnvironmentImpl;
import org.apache.flink.table.catalog.CatalogFunction;
import org.apache.flink.table.catalog.CatalogManager;
import org.apache.flink.table.catalog.CatalogMaterializedTable;
import org.apache.flink.table.catalog.Column;
import org.apache.flink.table.catalog.ObjectIdentifier;
import org.apache.flink.table.catalog.ResolvedCatalogMaterializedTable;
import org.apache.flink.table.catalog.ResolvedSchema;
import org.apache.flink.table.operations.CreateTableASOperation;
import org.apache.flink.table.operations.ModifyOperation;
import org.apache.flink.table.operations.Operation;
import org.apache.flink.table.operations.ReplaceTableAsOperation;
import org.apache.flink.table.operations.SinkModifyOperation;
import org.apache.flink.table.operations.UseModulesOperation;
import org.apache.flink.table.operations.command.AddJarOperation;
import org.apache.flink.table.operations.command.ExecutePlanOperation;
import org.apache.flink.table.operations.command.ResetOperation;
import org.apache.flink.table.operations.command.SetOperation;
import org.apache.flink.table.operations.ddl.AlterTableChangeOperation;
import org.apache.flink.table.operations.ddl.CreateCatalogOperation;
import org.apache.flink.table.operations.ddl.CreateTableOperation;
import org.apache.flink.table.operations.materializedtable.CreateMaterializedTableOperation;
import org.apache.flink.table.resource.ResourceUri;
import org.apache.flink.table.types.logical.LogicalTypeFamily;
import org.apache.flink.table.utils.EncodingUtils;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Reflection;

/** Executes the SQL statements that start no job: SET, ADD JAR and DDL. */
final class Definitions {
    private static final String MODE = ExecutionOptions.RUNTIME_MODE.key();
    private static final String KEY_OF_HUDI = "hoodie.datasource.write.recordkey.field";
    private static final Pattern INSERT = Pattern.compile("(?is)\\s*+INSERT\\s+(?:INTO|OVERWRITE)"
            + "\\s+(?<table>(?:`[^`]*`|[\\w.])++)[^;]*?"
            + "(?<query>[(\\s]*\\b(SELECT|WITH|VALUES)\\b.*)");

    private final TableEnvironmentImpl flink;
    private final CatalogManager catalogs;
    private final Tables tables;
    private final Script.Spec spec;
    private final List<String> notes;
    /**
     * The runtime mode that the script sets. It is withheld from the planner, which cannot change
     * it.
     */
    private String runtimeMode;

    Definitions(TableEnvironmentImpl flink, Tables tables, Script.Spec spec, List<String> notes) {
        this.flink = flink;
        this.tables = tables;
        this.spec = spec;
        this.notes = notes;
        catalogs = flink.getCatalogManager();
        runtimeMode = spec.options().getString(MODE, null);
    }

    /** Whether the statement is skipped because it acts on an external system or a cluster. */
    boolean passesOver(Statement statement) {
        if (statement.startsWith("CALL|ANALYZE|STOP\\s+JOB|REMOVE\\s+JAR|COMPILE\\s+PLAN")) {
            notes.add("The statement in line " + statement.line() + " is skipped.");
            return true;
        }
        return false;
    }

    @SuppressWarnings("deprecation") // Only `registerCatalog` takes a catalog of our own.
    void execute(Operation operation) throws IOException {
        if (operation instanceof SetOperation set) {
            if (set.getKey().isPresent()) {
                set(set.getKey().get().strip(), set.getValue().orElseThrow().strip());
            }
        } else if (operation instanceof ResetOperation reset) {
            Set<String> keys =
                    new TreeSet<>(flink.getConfig().getConfiguration().keySet());
            keys.add(MODE);
            for (String key : reset.getKey().map(Set::of).orElse(keys)) {
                set(key, spec.options().getString(key, null));
            }
        } else if (operation instanceof AddJarOperation jar) {
            addJar(jar.getPath());
        } else if (operation instanceof CreateCatalogOperation catalog && isOutside(catalog)) {
            String name = catalog.getCatalogName();
            if (!catalog.isIgnoreIfExists() || catalogs.getCatalog(name).isEmpty()) {
                catalogs.registerCatalog(name, new OutsideCatalog(name, catalog.getProperties()));
                tables.catalogTypes.put(name, catalog.getProperties().get("type"));
            }
        } else if (operation instanceof UseModulesOperation use) {
            flink.useModules(Stream.concat(
                            use.getModuleNames().stream(), Stream.of(tables.factoryIdentifier()))
                    .toArray(String[]::new));
        } else if (operation instanceof CreateTableOperation table) {
            create(table);
        } else if (operation instanceof ExecutePlanOperation) {
            throw unsupported("EXECUTE PLAN; give the INSERT that the plan was compiled from");
        } else {
            addJarsOfFunction(operation);
            flink.executeInternal(operation);
            if (operation instanceof AlterTableChangeOperation change) {
                tables.declare(change.getTableIdentifier(), change.getNewTable().getOptions());
            }
        }
    }

    /**
     * Rewrites an insert into an undeclared table of an external catalog so that it creates the
     * table from its query.
     */
    String withDeclaredTarget(String statement) {
        Matcher insert = INSERT.matcher(statement);
        if (tables.catalogTypes.isEmpty() || !insert.matches()) {
            return statement;
        }
        ObjectIdentifier name = catalogs.qualifyIdentifier(
                flink.getParser().parseIdentifier(insert.group("table")));
        if (!tables.catalogTypes.containsKey(name.getCatalogName())
                || catalogs.getTable(name).isPresent()) {
            return statement;
        }
        notes.add("The query defines the columns of the undeclared table " + name + ".");
        return "CREATE TABLE " + name + " WITH ('connector' = 'undeclared') AS"
                + Statement.blank(statement.substring(0, insert.start("query")))
                + insert.group("query");
    }

    /** Returns a modification as a plain insert. For CREATE or REPLACE TABLE AS, creates the table first. */
    SinkModifyOperation withTarget(ModifyOperation operation) {
        if (operation instanceof CreateTableASOperation table) {
            create(table.getCreateTableOperation());
            return table.toSinkModifyOperation(catalogs);
        }
        if (operation instanceof ReplaceTableAsOperation table) {
            CreateTableOperation creation = table.getCreateTableOperation();
            catalogs.dropTable(creation.getTableIdentifier(), table.isCreateOrReplace());
            create(creation);
            return table.toSinkModifyOperation(catalogs);
        }
        SinkModifyOperation insert = (SinkModifyOperation) operation;
        if (insert.isUpdate() || insert.isDelete()) {
            requireStreaming();
            throw new ValidationException("UPDATE and DELETE need batch mode");
        }
        return insert;
    }

    /** Creates the table, and returns the statement by which Flink's gateway refreshes it. */
    @SuppressWarnings({"cast", "deprecation"}) // Flink 1.20 needs the cast and the old getter.
    Operation materialize(CreateMaterializedTableOperation operation) {
        var table = (ResolvedCatalogMaterializedTable) operation.getCatalogMaterializedTable();
        if (table.getRefreshMode() == CatalogMaterializedTable.RefreshMode.FULL) {
            throw unsupported("the refresh mode FULL, which runs batches; write CONTINUOUS");
        }
        ObjectIdentifier name = operation.getTableIdentifier();
        boolean ignoreIfExists = false;
        catalogs.createTable(table.toResolvedCatalogTable(), name, ignoreIfExists);
        tables.declare(name, table.getOptions());
        Operation insert = flink.getParser()
                .parse("INSERT INTO " + name.asSerializableString() + "\n"
                        + table.getDefinitionQuery())
                .get(0);
        if (!table.getOptions().containsKey("connector") && !needsStorage(name)) {
            hideBehindView(name, table.getResolvedSchema(), table.getDefinitionQuery());
        }
        return insert;
    }

    /** Whether the script inserts into a table, looks it up, or reads it with other options. */
    private boolean needsStorage(ObjectIdentifier table) {
        String name = "\\b(?-i:" + Pattern.quote(table.getObjectName()) + ")\\b";
        Pattern use = Pattern.compile("(?i)INSERT\\s+(INTO|OVERWRITE)\\s+[\\w.`]*" + name + "|"
                + name + "`?\\s*(FOR\\s+SYSTEM_TIME|/\\*\\+\\s*OPTIONS)");
        return Statement.split(spec.text()).stream()
                .anyMatch(statement -> use.matcher(statement.text()).find());
    }

    /** Replaces a table with a view of its query, if the table adds no column and no watermark. */
    private void hideBehindView(ObjectIdentifier name, ResolvedSchema table, String query) {
        List<Column> selected = flink.sqlQuery(query).getResolvedSchema().getColumns();
        if (!table.getWatermarkSpecs().isEmpty() || table.getColumnCount() != selected.size()) {
            return;
        }
        StringJoiner values = new StringJoiner(", ");
        for (Column column : selected) {
            var from = column.getDataType().getLogicalType().copy(true);
            var to = table.getColumn(column.getName())
                    .orElseThrow()
                    .getDataType()
                    .getLogicalType()
                    .copy(true);
            String value = EncodingUtils.escapeIdentifier(column.getName());
            // Timestamps are always cast, which turns a time attribute into a plain value.
            values.add(
                    from.equals(to) && !from.is(LogicalTypeFamily.TIMESTAMP)
                            ? value
                            : "CAST(" + value + " AS " + to.asSerializableString() + ") AS "
                                    + value);
        }
        flink.executeSql("CREATE TEMPORARY VIEW " + name.asSerializableString() + " AS SELECT "
                + values + " FROM (" + query + "\n)");
    }

    void requireStreaming() {
        if ("batch".equalsIgnoreCase(runtimeMode)) {
            throw unsupported("batch mode on Flink, which takes no checkpoints; set '" + MODE
                    + "' to 'streaming', or leave out --flink");
        }
    }

    static Failure unsupported(String feature) {
        return new Failure(Failure.Kind.UNSUPPORTED, "Stormglass does not support " + feature);
    }

    /** Whether a catalog lives in an external system, and so is replaced with a stub. */
    private boolean isOutside(CreateCatalogOperation catalog) {
        String type = catalog.getProperties().get("type");
        return !spec.hasRealConnectors() && type != null && !type.equals("generic_in_memory");
    }

    private void create(CreateTableOperation table) {
        ObjectIdentifier name = table.getTableIdentifier();
        Map<String, String> options = table.getCatalogTable().getOptions();
        if ("filesystem".equals(options.get("connector.type"))) {
            throw unsupported("'connector.type' on Flink; write 'connector' = 'filesystem'");
        }
        boolean isNew = !table.isIgnoreIfExists() || catalogs.getTable(name).isEmpty();
        flink.executeInternal(table);
        if (isNew) {
            tables.declare(name, options);
        }
        // A Hudi table can name its key in an option. Turn that into a primary key, unless it has
        // one.
        if (options.containsKey(KEY_OF_HUDI)
                && !table.isTemporary()
                && catalogs.getTableOrError(name)
                        .getResolvedSchema()
                        .getPrimaryKey()
                        .isEmpty()) {
            flink.executeSql("ALTER TABLE " + name + " ADD PRIMARY KEY (`"
                    + options.get(KEY_OF_HUDI).replaceAll("\\s*,\\s*", "`,`") + "`) NOT ENFORCED");
        }
    }

    /** Sets an option, or removes it if the value is null. */
    private void set(String key, String value) throws IOException {
        if (key.equals(MODE)) {
            runtimeMode = value;
        } else if (value == null) {
            flink.getConfig().getConfiguration().removeKey(key);
        } else if (key.equals("pipeline.jars") || key.equals("pipeline.classpaths")) {
            for (String jar : value.split(";")) {
                addJar(jar.strip());
            }
        } else {
            flink.getConfig().set(key, value);
        }
    }

    /**
     * Adds the jars of a USING clause, which Flink would load outside the sandbox and the workers.
     */
    private void addJarsOfFunction(Operation operation) throws IOException {
        if (Reflection.readOrNull(operation, "catalogFunction") instanceof CatalogFunction own) {
            for (ResourceUri jar : own.getFunctionResources()) {
                addJar(jar.getUri());
            }
            Reflection.write(own, "resourceUris", List.of());
        }
    }

    /**
     * Adds a jar. A missing one is skipped, since it is usually a connector's, which is not needed.
     */
    private void addJar(String path) throws IOException {
        if (!spec.code().addJar(path.replaceFirst("^file:(//)?", ""))) {
            notes.add("The jar " + path + " is not on this machine, and is left out.");
        }
    }
}
