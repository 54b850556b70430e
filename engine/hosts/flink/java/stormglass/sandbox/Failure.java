package stormglass.sandbox;

import java.util.List;
import java.util.stream.Stream;

/** The reason why a request failed (`HostFailure` in `protocol.rs`). */
public final class Failure extends RuntimeException {
    /** The protocol's HostFailureKind. */
    public enum Kind {
        EXCEPTION,
        REFUSED,
        FORBIDDEN,
        UNSUPPORTED,
        LOST,
        NOT_REPEATABLE,
        INTERNAL
    }

    /** Host classes that call the job's code where Flink would not. */
    private static final List<String> INSPECTORS =
            List.of(Texts.class.getName(), Fields.class.getName());

    public final Kind kind;
    /** Label of the operator that was running, or null. */
    public final String operator;
    /** The name by which `--replace` leaves that operator out, or null. */
    public final String connector;
    /** The protocol's ScriptRefusal, or null. */
    public final transient Record refusal;

    public Failure(Kind kind, String message) {
        this(kind, null, message);
    }

    public Failure(Record refusal, String message) {
        this(Kind.REFUSED, refusal, message);
    }

    private Failure(Kind kind, Record refusal, String message) {
        super(message);
        this.refusal = refusal;
        Operator running = Sandbox.operator();
        this.kind = kind;
        this.operator = running == null ? null : running.label;
        this.connector = running == null ? null : running.replaceableAs;
    }

    /** Whether a root cause comes from Stormglass's own code, and would not occur in a cluster. */
    public static boolean isOfHost(Throwable root) {
        List<String> classes = Stream.of(root.getStackTrace())
                .map(StackTraceElement::getClassName)
                // The virtual `sleep` throws for its caller, as the JDK does.
                .filter(name -> !Packages.JDK.contain(name) && !name.equals(Time.class.getName()))
                .toList();
        boolean isBug =
                root instanceof RuntimeException || root instanceof IncompatibleClassChangeError;
        // Either the innermost frame outside the JDK is the host's, or an inspector made the call.
        return isBug && classes.stream().limit(1).anyMatch(Packages.HOST::contain)
                || classes.stream().anyMatch(INSPECTORS::contains);
    }
}
