package stormglass.sql;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.api.dag.Transformation;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.ExecutionOptions;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import org.apache.flink.streaming.api.datastream.DataStream;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.ValidationException;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;
import org.apache.flink.table.api.internal.TableEnvironmentImpl;
import org.apache.flink.table.catalog.CatalogTable;
import org.apache.flink.table.catalog.ContextResolvedTable;
import org.apache.flink.table.catalog.ObjectIdentifier;
import org.apache.flink.table.catalog.ResolvedCatalogTable;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.factories.FactoryUtil;
import org.apache.flink.table.operations.BeginStatementSetOperation;
import org.apache.flink.table.operations.CollectModifyOperation;
import org.apache.flink.table.operations.CompileAndExecutePlanOperation;
import org.apache.flink.table.operations.EndStatementSetOperation;
import org.apache.flink.table.operations.ModifyOperation;
import org.apache.flink.table.operations.Operation;
import org.apache.flink.table.operations.QueryOperation;
import org.apache.flink.table.operations.SinkModifyOperation;
import org.apache.flink.table.operations.StatementSetOperation;
import org.apache.flink.table.operations.command.QuitOperation;
import org.apache.flink.table.operations.materializedtable.CreateMaterializedTableOperation;
import org.apache.flink.table.types.utils.DataTypeUtils;
import stormglass.connectors.Connectors;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Reflection;

/**
 * Executes a SQL script as Flink's SQL client does. Each insert, query or statement set is planned
 * separately, with the settings in effect at that point, and all of them form one graph.
 */
public final class Script {
    /** The name of the table that receives the result of a query. */
    private static final String RESULT = "publish";

    public final List<String> notes = new ArrayList<>();
    private final Spec spec;
    private final Tables tables;
    private final StreamExecutionEnvironment streams;
    private final TableEnvironmentImpl flink;
    private final Definitions definitions;
    private final List<Transformation<?>> sinks = new ArrayList<>();
    /** The inserts since BEGIN STATEMENT SET, and that statement or null. */
    private final List<ModifyOperation> inserts = new ArrayList<>();

    private Statement openSet;
    /** The statement that a failure is reported for. */
    private Statement current;

    private boolean hasQuit;

    /** The protocol's ScriptSpec, with the job's code and options. */
    public record Spec(
            String text,
            String sink,
            JobCode code,
            Configuration options,
            boolean hasRealConnectors) {}

    public static Script plan(Spec spec) throws Exception {
        Script script = new Script(spec, List.of());
        List<String> names = script.tables.shortenedNames();
        // The names are known only at the end, but the planned operators contain them.
        if (!spec.hasRealConnectors && !names.equals(script.tables.names())) {
            script = new Script(spec, names);
        }
        if (script.sinks.isEmpty()) {
            throw Refusal.ofEmptyJob(spec.sink);
        }
        return script;
    }

    private Script(Spec spec, List<String> names) throws Exception {
        this.spec = spec;
        ClassLoader loader = spec.code.mainLoader();
        Configuration options = new Configuration(spec.options);
        options.removeConfig(ExecutionOptions.RUNTIME_MODE);
        streams = new StreamExecutionEnvironment(options, loader);
        flink = (TableEnvironmentImpl) StreamTableEnvironment.create(
                streams,
                EnvironmentSettings.newInstance()
                        .withConfiguration(options)
                        .withClassLoader(loader)
                        .build());
        // The environment keeps each option that a job was planned with, also after RESET.
        flink.getConfig().setRootConfiguration(new Configuration(options));
        tables = new Tables(names, spec.hasRealConnectors);
        flink.loadModule(tables.factoryIdentifier(), tables);
        definitions = new Definitions(flink, tables, spec, notes);
        // Ids of operators can contain the planner's, which must not depend on earlier jobs.
        flink.getPlanner()
                .getClass()
                .getClassLoader()
                .loadClass("org.apache.flink.table.planner.plan.nodes.exec.ExecNodeContext")
                .getMethod("resetIdCounter")
                .invoke(null);
        for (Statement statement : Statement.split(spec.text)) {
            if (hasQuit) {
                notes.add("The statements after line " + current.line() + " are skipped.");
                break;
            }
            attempt(statement);
        }
        if (openSet != null) {
            throw Refusal.of(openSet, new ValidationException("this statement set has no END"));
        }
    }

    public StreamGraph graph() {
        try {
            return streams.generateStreamGraph(sinks);
        } catch (RuntimeException thrown) {
            throw Refusal.of(current, thrown);
        }
    }

    /** Adds the tables to the protocol's JobGraph. */
    public void describe(ObjectNode graph, Connectors connectors) {
        tables.describe(graph, connectors);
    }

    private void attempt(Statement statement) {
        current = statement;
        tables.read.clear();
        try {
            if (!definitions.passesOver(statement)) {
                execute(parse(definitions.withDeclaredTarget(statement.text())));
            }
        } catch (Exception | AssertionError | LinkageError | StackOverflowError thrown) {
            throw Refusal.of(current, thrown);
        }
    }

    private Operation parse(String text) {
        return flink.getParser().parse(text).get(0);
    }

    private void execute(Operation operation) throws Exception {
        if (operation instanceof ModifyOperation insert) {
            add(insert);
        } else if (operation instanceof EndStatementSetOperation) {
            if (openSet == null) {
                throw new ValidationException("this END has no BEGIN STATEMENT SET");
            }
            current = openSet;
            openSet = null;
        } else if (openSet != null) {
            throw new ValidationException("the statement set of line " + openSet.line()
                    + " takes only inserts; move this statement out of it");
        } else if (operation instanceof BeginStatementSetOperation) {
            openSet = current;
        } else if (operation instanceof QuitOperation) {
            hasQuit = true;
        } else if (operation instanceof StatementSetOperation set) {
            set.getOperations().forEach(this::add);
        } else if (operation instanceof QueryOperation query) {
            publish(query);
        } else if (operation instanceof CreateMaterializedTableOperation table) {
            execute(definitions.materialize(table));
        } else if (operation instanceof CompileAndExecutePlanOperation plan) {
            execute(plan.getOperation());
        } else if (!current.startsWith("SHOW|DESC|DESCRIBE|HELP|CLEAR")) {
            definitions.execute(operation);
        }
        // Plan a single insert at once, and the inserts of a statement set at its END.
        if (openSet == null && !inserts.isEmpty()) {
            List<ModifyOperation> job = List.copyOf(inserts);
            inserts.clear();
            sinks.addAll(translate(job));
        }
    }

    private void add(ModifyOperation operation) {
        SinkModifyOperation insert = definitions.withTarget(operation);
        ContextResolvedTable target = insert.getContextResolvedTable();
        Map<String, String> options = new HashMap<>(target.getTable().getOptions());
        options.putAll(insert.getDynamicOptions());
        Tables.Entry table = tables.find(target.getIdentifier(), options);
        table.resolvesConflicts = Reflection.readOrNull(insert, "conflictStrategy") != null;
        if (isChosen(table)) {
            inserts.add(insert);
        }
    }

    /** Marks the statement's tables as used, and returns whether its target is part of the job. */
    private boolean isChosen(Tables.Entry target) {
        target.isUsed = true;
        tables.read.forEach(source -> source.isUsed = true);
        return spec.sink == null || spec.sink.equals(target.name);
    }

    /** Plans a query as for Flink's own client, and then replaces its sink. */
    @SuppressWarnings("unchecked")
    private void publish(QueryOperation query) {
        ObjectIdentifier name = ObjectIdentifier.of("", "", RESULT);
        Tables.Entry result = tables.declare(name, Map.of());
        if (!isChosen(result)) {
            return;
        }
        var collect = new CollectModifyOperation(query);
        var rows = (Transformation<RowData>)
                translate(List.of(collect)).get(0).getInputs().get(0);
        var table = new ResolvedCatalogTable(
                CatalogTable.fromProperties(Map.of()),
                DataTypeUtils.expandCompositeTypeToSchema(collect.getConsumedDataType()));
        boolean isTemporary = true;
        TableSink sink = tables.stub(new FactoryUtil.DefaultDynamicTableContext(
                name, table, Map.of(), flink.getConfig(), spec.code.mainLoader(), isTemporary));
        sinks.add(new DataStream<>(streams, rows)
                .sinkTo(sink.stub(null))
                .name(result.name)
                .setParallelism(1)
                .getTransformation());
    }

    private List<Transformation<?>> translate(List<ModifyOperation> job) {
        definitions.requireStreaming();
        tables.lookedUp.clear();
        List<Transformation<?>> planned = flink.getPlanner().translate(job);
        tables.lookedUp.forEach(table -> table.isLookedUp = true);
        return planned;
    }
}
