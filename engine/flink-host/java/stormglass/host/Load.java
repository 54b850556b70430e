package stormglass.host;

import java.io.IOException;
import java.util.Optional;
import org.apache.flink.api.dag.Pipeline;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.JsonNode;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import stormglass.sandbox.Failure;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.RunFolder;
import stormglass.sandbox.Sandbox;
import stormglass.sql.Script;

/** Makes a job of the graph that `main` executes, or of a script. */
final class Load {
    private final JsonNode spec;
    private final JobCode code;
    private Job job;
    private Script script;
    private Failure failure;

    Load(JsonNode spec) throws IOException {
        this.spec = spec;
        code = new JobCode(GraphCapture.strings(spec.get("class_path")),
                spec.get("folder").asText(), GraphCapture.strings(spec.get("allowed")));
    }

    Job run() throws Exception {
        Sandbox.enterLoad(code);
        try {
            return spec.hasNonNull("script") ? plan(spec.get("script")) : runMain();
        } catch (Throwable refused) {
            RunFolder.clear();
            code.close();
            throw refused;
        }
    }

    /** The protocol's JobGraph. */
    JsonNode describe() {
        ObjectNode graph = job.describe();
        if (script != null) {
            script.describe(graph, job.connectors);
        }
        return graph;
    }

    private Job plan(JsonNode given) throws Exception {
        Thread.currentThread().setContextClassLoader(code.mainLoader());
        GraphCapture.restartIds();
        script = Script.plan(new Script.Spec(given.get("text").asText(),
                given.path("sink").textValue(), code, GraphCapture.options(spec.get("options"))));
        job = new Job(code, script.graph(), spec);
        job.notes.addAll(script.notes);
        return job;
    }

    private Job runMain() throws Exception {
        String outcome = GraphCapture.runMain(spec, code.mainLoader(), this::execute);
        if (job == null && failure == null) {
            throw new Failure(Failure.Kind.EXCEPTION, outcome);
        }
        // What `main` was denied after it had executed the job, such as an exit, does not matter.
        Sandbox.takeFailure();
        if (failure != null) {
            throw failure;
        }
        return job;
    }

    private JobClient execute(Pipeline pipeline) {
        if (failure == null) {
            take(pipeline);
        }
        if (failure != null) {
            throw new GraphCapture.Stop();
        }
        return GraphCapture.client(job.isBounded());
    }

    /** Reads the sources at once, since `main` may go on to delete their files. */
    private void take(Pipeline pipeline) {
        try {
            if (job != null) {
                throw Failures.unsupported("a second execute() in main; choose one job with"
                        + " `--set topology.jar.execution=2`, or join INSERTs in a StatementSet");
            }
            job = new Job(code, Settings.supported(pipeline), spec);
        } catch (Throwable thrown) {
            failure = Failures.from(thrown);
        }
        failure = Optional.ofNullable(Sandbox.takeFailure()).orElse(failure);
    }
}
