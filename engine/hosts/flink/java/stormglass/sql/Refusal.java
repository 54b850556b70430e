package stormglass.sql;

import java.util.List;
import java.util.Objects;
import java.util.regex.Pattern;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.annotation.JsonProperty;
import org.apache.flink.table.api.SqlParserException;
import org.apache.flink.table.api.ValidationException;
import stormglass.host.Failures;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Sandbox;

/** The reason why Flink rejects a statement of a script (`ScriptRefusal` in `protocol.rs`). */
public record Refusal(
        int statement, int line, String phase, @JsonProperty("is_internal") boolean isInternal) {
    /**
     * Root causes that are crashes rather than validation errors. A user function can throw them
     * too.
     */
    private static final Pattern INTERNAL = Pattern.compile(
            "(NullPointer|ClassCast|.*OutOfBounds|NoSuchElement|IllegalState|Runtime|Compile"
                    + "|CannotPlan)Exception|(Assertion|Match|StackOverflow)Error");

    static Failure of(Statement statement, Throwable thrown) {
        List<Throwable> causes = Failures.causes(thrown);
        Throwable root = causes.get(0);
        Failure failure = Failures.from(thrown);
        if (failure.kind != Failure.Kind.EXCEPTION && !(root instanceof ValidationException)) {
            return failure;
        }
        String type = root.getClass().getSimpleName();
        String phase = thrown instanceof SqlParserException ? "parse" : "plan";
        boolean isInternal =
                INTERNAL.matcher(type).matches() && Sandbox.userFrame(root.getStackTrace()) == null;
        // Calcite adds the line and the column to its cause.
        Throwable placed = causes.stream()
                .limit(2)
                .filter(cause -> cause.getClass().getSimpleName().equals("CalciteContextException"))
                .findFirst()
                .orElse(root);
        String message = Objects.requireNonNullElse(placed.getMessage(), failure.getMessage());
        if (root instanceof ClassNotFoundException) {
            if (message.startsWith("org.apache.flink.client.python.")) {
                return Definitions.unsupported("Python functions on Flink; leave out --flink");
            }
            message += "; name its jar with ADD JAR or --class-path";
        }
        return new Failure(
                new Refusal(statement.number(), statement.line(), phase, isInternal),
                type + ": " + Failures.repeatable(message.split("\\RWas expecting one of")[0]));
    }

    static Failure ofEmptyJob(String sink) {
        return new Failure(
                new Refusal(0, 1, "plan", false),
                sink == null
                        ? "the script has neither an INSERT nor a query"
                        : "the script has no INSERT into `" + sink + "`");
    }
}
