import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Influence;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Operator;
import stormglass.sandbox.RunFolder;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;

/** Tests the sandbox without the host. It runs with the agent, and gets the folder of Probes. */
public final class Checks {
    private static final long NOW = 1_234_567_890_000L;
    private static JobCode code;
    private static int failures;

    private record Outcome(String text, Set<Influence> influences) {}

    public static void main(String[] arguments) throws Exception {
        code = new JobCode(List.of(arguments[0]), arguments[0], List.of());
        System.setProperty("outside", arguments[0] + "/absent");
        statics();
        reuse();
        clockAndRandomness();
        guard(Path.of(arguments[0]));
        files();
        expect(
                run("texts", 1).text,
                "[{\"next\":\"(cycle)\",\"counts\":{\"b\":2,\"q\":1}},"
                        + "[\"RED\",\"NaN\"],[\"1970-01-01T00:00:00Z\",null],{\"a\":[1]}]");
        expect(run("alterations", 1).text, "[null,\"the transient field Cached.sum is 3 and");
        expect(
                run("keys", 1).text,
                "[\"`color` is the enum Color\",null,\"`f1` is the array "
                        + "int[]\",\"`colors.element` is the enum Color\",\"`f0` is a Node without "
                        + "hashCode\",null]");
        expect(run("orders", 1).text, "[81009,\"[d, c, b, a]\",\"[a, b]\"]");
        expect(run("blame", 1).text, "[false,false,true,true]");
        Runtime.getRuntime().halt(failures);
    }

    private static void statics() throws Exception {
        Sandbox.enterLoad(code);
        call(code.mainLoader(), "configure");
        expect(code.endMain(), "[Probes.NAMES, Probes.limit]");
        Sandbox.leave();
        expect(run("fields", 1).text, "[\"Counter.seen=1\",\"Probes.limit=1\"]");
        for (int session = 0; session < 2; session++) {
            ClassLoader worker = code.newWorkerWithStaticsOfMain(own -> call(own, "configure"));
            expect(call(worker, "fields"), "Probes.limit=6");
        }
        Sandbox.reset();
    }

    private static void reuse() throws Exception {
        for (String name : List.of("Constants", "Variable", "FinalArray", "FinalList", "Effect")) {
            ClassLoader worker = code.newWorker();
            worker.loadClass("Probes$" + name);
            JobCode.release(worker);
            expect(name + (code.newWorker() == worker), name + name.equals("Constants"));
        }
    }

    private static void clockAndRandomness() throws Exception {
        expect(run("clocks", 1), "text=[" + NOW + "], influences=[CLOCK]");
        expect(run("sleeps", 1).text, "3601000");
        expect(run("seeded", 1), "text=-1155869325, influences=[]");
        Outcome drawn = run("draws", 1);
        expect(drawn.influences, "[CLOCK, RANDOM]");
        expect(run("draws", 1).text, drawn.text);
        expect(
                Collections.disjoint(
                        List.of(drawn.text.split(",")),
                        List.of(run("draws", 2).text.split(","))),
                "true");
    }

    private static void guard(Path outside) throws Exception {
        Map.of(
                        "connect",
                        "`--replace out`, or allow it with `--allow-access 127.0.0.1:9`",
                        "post",
                        "`--allow-access example.invalid:80`",
                        "send",
                        "sends a datagram to localhost:9 at Probes.send",
                        "listen",
                        "listens on",
                        "spawn",
                        "starts the program `true`",
                        "exit",
                        "System.exit(3)",
                        "fork",
                        "ForkJoinPool",
                        "delay",
                        "delayed executor",
                        "netty",
                        "no native transport")
                .forEach((probe, message) -> expect(run(probe, 1).text, message));
        for (String probe : List.of("stream", "channel", "delete", "move", "link")) {
            expect(run(probe, 1).text, "`--allow-access " + outside.toRealPath() + "`");
        }
        expect(Files.exists(outside.resolve("absent")), "false");
        Sandbox.reset();
    }

    private static void files() {
        for (int session = 0; session < 2; session++) {
            expect(run("files", 1).text, "[true,\"main,task\"]");
            expect(RunFolder.written().stream().map(RunFolder.Written::name).toList(), "[out/log]");
            Sandbox.reset();
        }
    }

    private static Outcome run(String probe, long seed) {
        Operator operator = new Operator("Sink");
        operator.replaceableAs = "out";
        operator.sink = 0;
        Sandbox.enter(code, NOW, seed);
        Sandbox.switchTo(operator);
        String text = Texts.show(call(code.newWorker(), probe));
        Failure failure = Sandbox.leave();
        text = failure == null ? text : failure.getMessage();
        return new Outcome(text, operator.takeInfluences());
    }

    private static Object call(ClassLoader loader, String probe) {
        Thread.currentThread().setContextClassLoader(loader);
        try {
            return loader.loadClass("Probes").getMethod(probe).invoke(null);
        } catch (ReflectiveOperationException swallowed) {
            return swallowed.getCause();
        }
    }

    private static void expect(Object found, String part) {
        if (!String.valueOf(found).contains(part)) {
            System.err.println("expected " + part + " in " + found);
            failures++;
        }
    }
}
