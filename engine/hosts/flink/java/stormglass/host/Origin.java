package stormglass.host;

import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.flink.streaming.api.checkpoint.CheckpointedFunction;
import org.apache.flink.streaming.api.graph.StreamNode;
import org.apache.flink.streaming.api.operators.StreamOperatorFactory;
import org.apache.flink.streaming.api.operators.UdfStreamOperatorFactory;
import stormglass.sandbox.JobCode;
import stormglass.sandbox.Reflection;

/**
 * Where an operator comes from: its name in Flink, the user's class (or null), and whether it is a
 * source that keeps its offsets in state.
 */
record Origin(String name, Class<?> userClass, boolean keepsOffsets) {
    private static final int MAX_NAME = 60;
    private static final int MAX_DEPTH = 4;
    /** The fields by which Flink's factories, operators and adapters hold the user's objects. */
    private static final List<String> HOLDERS = List.of(
            "operator",
            "userFunction",
            "wrappedFunction",
            "asyncFunction",
            "sink",
            "source",
            "windowStateDescriptor",
            "aggFunction",
            "reduceFunction");
    /** Numbers from the table planner's counters, which keep increasing across jobs. */
    private static final Pattern PLANNER_NUMBER = Pattern.compile("\\[\\d+]|\\$\\d+(?=\\*)");

    static Origin find(StreamNode node) {
        String name = PLANNER_NUMBER.matcher(node.getOperatorName()).replaceAll("");
        StreamOperatorFactory<?> factory = node.getOperatorFactory();
        boolean isCheckpointed = !(factory instanceof UdfStreamOperatorFactory<?> legacy)
                || legacy.getUserFunction() instanceof CheckpointedFunction;
        return new Origin(
                name.length() > MAX_NAME ? name.substring(0, MAX_NAME) + "..." : name,
                userClasses(factory, 0).findFirst().orElse(null),
                factory.isStreamSource() && isCheckpointed);
    }

    String label() {
        return userClass == null || name.contains(className())
                ? name
                : name + " (" + className() + ")";
    }

    /** The name for a chain that starts with this operator. */
    String shortName() {
        return userClass == null || userClass.isAnonymousClass() ? name : className();
    }

    private String className() {
        String full = userClass.getName();
        return userClass.isAnonymousClass()
                ? full.substring(full.lastIndexOf('.') + 1)
                : userClass.getSimpleName();
    }

    /** Finds the user's classes inside Flink's wrappers, by following the `HOLDERS` fields. */
    private static Stream<Class<?>> userClasses(Object holder, int depth) {
        if (holder == null || depth > MAX_DEPTH || holder.getClass().isSynthetic()) {
            return Stream.empty();
        }
        return JobCode.isUsers(holder.getClass())
                ? Stream.of(holder.getClass())
                : HOLDERS.stream()
                        .flatMap(field ->
                                userClasses(Reflection.readOrNull(holder, field), depth + 1));
    }
}
