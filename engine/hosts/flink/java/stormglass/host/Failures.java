package stormglass.host;

import java.io.File;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.regex.Pattern;
import org.apache.flink.util.ExceptionUtils;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Sandbox;

/** Classifies exceptions, and turns them into messages that are the same in every process. */
public final class Failures {
    private static final int MAX_FRAMES = 4;
    private static final int MAX_CHARACTERS = 600;
    /** Matches identity hashes (`@1b6d3586`) and the addresses in the class names of lambdas. */
    private static final Pattern ADDRESS =
            Pattern.compile("(?<=[\\w;]| )@\\p{XDigit}{4,8}\\b|(\\$\\d+)?/0x\\p{XDigit}+");

    private Failures() {}

    static Failure unsupported(String feature) {
        return Sandbox.fail(Failure.Kind.UNSUPPORTED, "Stormglass does not support " + feature);
    }

    /** Fails the running task, even if the exception that this returns is swallowed. */
    static Failure failTask(Throwable thrown) {
        Failure failure = from(thrown);
        return Sandbox.fail(failure.kind, failure.getMessage());
    }

    /** Classifies an exception by its root cause: out of memory, a Stormglass bug, or the job's. */
    public static Failure from(Throwable thrown) {
        Throwable root = causes(thrown).get(0);
        if (root instanceof Failure failure) {
            return failure;
        }
        if (root instanceof OutOfMemoryError) {
            String limit = "the JVM's heap is full (-Xmx in JAVA_TOOL_OPTIONS raises it): ";
            return new Failure(Failure.Kind.LOST, limit + describe(thrown));
        }
        if (Failure.isOfHost(root)) {
            return new Failure(
                    Failure.Kind.INTERNAL,
                    "Stormglass has failed, not the job; please report it: " + describe(thrown));
        }
        return new Failure(Failure.Kind.EXCEPTION, describe(thrown));
    }

    /** Describes the root cause with the user's stack frames, or else with the innermost ones. */
    static String describe(Throwable thrown) {
        if (Boolean.getBoolean("stormglass.debug")) {
            return ExceptionUtils.stringifyException(thrown);
        }
        List<Throwable> causes = causes(thrown);
        List<String> frames = causes.stream()
                .flatMap(cause -> Arrays.stream(cause.getStackTrace()))
                .map(frame -> Sandbox.userFrame(new StackTraceElement[] {frame}))
                .filter(Objects::nonNull)
                .distinct()
                .limit(MAX_FRAMES)
                .toList();
        if (frames.isEmpty()) {
            frames = Arrays.stream(causes.get(0).getStackTrace())
                    // The JVM changes these frames once a method has been called often.
                    .takeWhile(frame -> !frame.getClassName().startsWith("jdk.internal.reflect."))
                    .limit(2)
                    .map(frame -> frame.getClassName() + "." + frame.getMethodName())
                    .toList();
        }
        return frames.stream().reduce(rootCause(thrown), (text, frame) -> text + "\n  at " + frame);
    }

    static String rootCause(Throwable thrown) {
        List<Throwable> causes = causes(thrown);
        // A root cause without a message says less than a wrapper such as Kryo's.
        String whole = causes.stream()
                .filter(cause -> cause.getMessage() != null)
                .findFirst()
                .filter(cause -> cause != causes.get(0))
                .map(around -> causes.get(0) + ", in " + around)
                .orElse(causes.get(0).toString());
        return repeatable(whole);
    }

    /** Removes object addresses and the working folder from a message, and truncates it. */
    public static String repeatable(String whole) {
        String text =
                ADDRESS.matcher(whole).replaceAll("").replace(new File("").getAbsolutePath(), ".");
        return text.length() > MAX_CHARACTERS ? text.substring(0, MAX_CHARACTERS) + "..." : text;
    }

    /** Returns the chain of causes, from the root cause to `thrown` itself. */
    public static List<Throwable> causes(Throwable thrown) {
        List<Throwable> causes = new ArrayList<>();
        for (Throwable at = thrown; at != null && !causes.contains(at); at = at.getCause()) {
            causes.add(0, at);
        }
        return causes;
    }
}
