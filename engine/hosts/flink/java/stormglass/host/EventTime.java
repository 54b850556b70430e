package stormglass.host;

import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import org.apache.flink.api.common.eventtime.IndexedCombinedWatermarkStatus;
import org.apache.flink.streaming.api.operators.InternalTimerService;
import org.apache.flink.streaming.api.operators.Output;
import org.apache.flink.streaming.api.operators.StreamOperator;
import org.apache.flink.streaming.runtime.operators.TimestampsAndWatermarksOperator;
import org.apache.flink.streaming.runtime.watermarkstatus.WatermarkStatus;
import stormglass.sandbox.Reflection;

/**
 * Resets the event-time state that Flink does not restore, such as the current watermark, in a
 * shadow operator. A shadow operator keeps its objects where the real one is restored from a snapshot, so it must lose only what a correct job may lose.
 */
final class EventTime {
    private static final String TABLE_ASSIGNER =
            "org.apache.flink.table.runtime.operators.wmassigners.WatermarkAssignerOperator";
    /** The union state in which SQL window aggregations keep their watermark. */
    private static final String WATERMARK_STATE = "watermark";

    private static final Set<String> WATERMARK_FIELDS = Set.of("currentWatermark", "lastWatermark");
    private static final boolean TIMERS_TAKE_A_RESTORED_WATERMARK = Arrays.stream(
                    InternalTimerService.class.getMethods())
            .anyMatch(method -> method.getName().equals("initializeWatermark"));

    private final Stage stage;
    private final Map<String, Long> whenOpened = new HashMap<>();

    /** Remembers the initial watermarks of an operator that has just been opened. */
    EventTime(Stage stage) {
        this.stage = stage;
        for (String field : WATERMARK_FIELDS) {
            if (Reflection.readOrNull(stage.operator, field) instanceof Long time) {
                whenOpened.put(field, time);
            }
        }
    }

    /** Resets the operator's watermarks and idleness to what a restore would leave. */
    void forget(Scheduler scheduler) throws Exception {
        StreamOperator<?> operator = stage.operator;
        // Flink's SQL window aggregations checkpoint their watermark, so a restore keeps it.
        boolean isInState = stage.node.origin().userClass() == null
                && !whenOpened.isEmpty()
                && stage.states().names().contains(WATERMARK_STATE);
        if (!isInState) {
            whenOpened.forEach((field, time) -> Reflection.write(operator, field, time));
        }
        if (!isInState || !TIMERS_TAKE_A_RESTORED_WATERMARK) {
            for (Object timers : stage.timerServices()) {
                Reflection.write(timers, "currentWatermark", Long.MIN_VALUE);
            }
        }
        forgetInputsAndIdleness();
        // Reopen a watermark assigner, so that it starts over.
        if (operator instanceof TimestampsAndWatermarksOperator
                || operator.getClass().getName().equals(TABLE_ASSIGNER)) {
            scheduler.cancelTimers(stage.identity);
            stage.run(operator::open);
        }
    }

    private void forgetInputsAndIdleness() {
        Object combined = Reflection.readOrNull(stage.operator, "combinedWatermark");
        if (combined instanceof IndexedCombinedWatermarkStatus) {
            Object[] inputs = Reflection.read(combined, "partialWatermarks");
            Reflection.write(
                    stage.operator,
                    "combinedWatermark",
                    IndexedCombinedWatermarkStatus.forInputsCount(inputs.length));
        }
        for (Output<?> output : stage.outputs) {
            Reflection.write(output, "announcedStatus", WatermarkStatus.ACTIVE);
        }
    }
}
