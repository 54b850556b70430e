package stormglass.host;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import org.apache.flink.api.dag.Pipeline;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import stormglass.samples.Watcher;
import stormglass.sandbox.Failure;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.RunFolder;
import stormglass.sandbox.Sandbox;
import stormglass.sql.Script;
import stormglass.stores.Database;
import stormglass.stores.HttpStub;

/**
 * Serves the Load request: builds a {@link Job} from the graph that `main` executes, or from a SQL
 * script.
 */
final class Load {
    private final JsonNode spec;
    private final JobCode code;
    private Job job;
    private Script script;
    private Failure failure;

    Load(JsonNode spec) throws IOException {
        this.spec = spec;
        code = new JobCode(
                GraphCapture.strings(spec.get("class_path")),
                spec.get("folder").asText(),
                GraphCapture.strings(spec.get("allowed")));
        HttpStub.declare(code, List.of(Main.JSON.treeToValue(spec.get("stubs"), HttpStub[].class)));
        if (spec.path("is_watched").asBoolean()) {
            code.watchWith(Watcher::watch);
        }
    }

    Job run() throws Exception {
        Sandbox.enterLoad(code);
        try {
            Database.prepare(code, spec.path("database").textValue());
            String file = spec.at("/class_path/0").asText();
            if (spec.hasNonNull("script")) {
                plan(spec.at("/script/text").asText());
            } else if (file.toLowerCase(Locale.ROOT).endsWith(".sql")) {
                plan(Files.readString(Path.of(file)));
            } else {
                runMain();
            }
            job.notes.addAll(Database.keep(code));
            return job;
        } catch (Throwable refused) {
            RunFolder.clear();
            code.close();
            throw refused;
        }
    }

    /** The protocol's JobGraph. */
    JsonNode describe() {
        ObjectNode graph = job.describe();
        if (spec.hasNonNull("script")) {
            script.describe(graph, job.connectors);
        }
        return graph;
    }

    /** Plans a script. A script that is given instead of a jar keeps its real connectors. */
    private void plan(String text) throws Exception {
        Thread.currentThread().setContextClassLoader(code.mainLoader());
        GraphCapture.restartIds();
        script = Script.plan(new Script.Spec(
                text,
                spec.at("/script/sink").textValue(),
                code,
                GraphCapture.options(spec.get("options")),
                !spec.hasNonNull("script")));
        job = new Job(code, script.graph(), spec, List.of());
        job.notes.addAll(script.notes);
    }

    private void runMain() throws Exception {
        String outcome = GraphCapture.runMain(spec, code.mainLoader(), this::execute);
        if (job == null && failure == null) {
            throw new Failure(Failure.Kind.EXCEPTION, outcome);
        }
        // Ignore what the guard denied `main` after it executed the job, such as an exit.
        Sandbox.takeFailure();
        if (failure != null) {
            throw failure;
        }
    }

    /** Handles an `execute` call of `main`. Stops `main` if the job cannot be loaded. */
    private JobClient execute(Pipeline pipeline) {
        if (failure == null) {
            take(pipeline);
        }
        if (failure != null) {
            throw new GraphCapture.Stop();
        }
        return GraphCapture.client(job.isBounded());
    }

    /**
     * Builds the job. This reads its sources at once, since `main` may go on to delete their files.
     */
    private void take(Pipeline pipeline) {
        try {
            if (job != null) {
                throw Failures.unsupported("a second execute() in main; choose one job with"
                        + " `--set topology.jar.execution=2`, or join INSERTs in a StatementSet");
            }
            job = new Job(code, Settings.supported(pipeline), spec, code.endMain());
        } catch (Throwable thrown) {
            failure = Failures.from(thrown);
        }
        failure = Optional.ofNullable(Sandbox.takeFailure()).orElse(failure);
    }
}
