package stormglass.host;

import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.node.ObjectNode;
import stormglass.connectors.JobSink;
import stormglass.sandbox.Failure;
import stormglass.sandbox.Fields;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;

/** Collects the output of a task during one call, as the protocol's TaskAnswer. Deferred output is held back for the answer to the next call. In a traced session, the answer also lists what each operator did. */
final class Effects {
    private static final int MAX_OUTPUT = Integer.getInteger("stormglass.max-call-output");

    final boolean isTraced;
    /** Number of tickets (see {@link Outlet}) that this call has sent. */
    int tickets;

    private ObjectNode answer = Main.JSON.createObjectNode();
    /** Output that belongs to the next answer; null while the call defers nothing. */
    private ObjectNode deferred;

    /** The current key as text, for the trace; null if there is none. */
    private String key;

    Effects(Session.Mode mode) {
        isTraced = mode.isTraced();
    }

    /** Appends an element or a row to a list of the answer. */
    ObjectNode add(String list) {
        var items = target().withArray(list);
        if (items.size() >= MAX_OUTPUT) {
            String message = "one call has emitted more than %d records; it may be an endless loop";
            throw Sandbox.fail(Failure.Kind.LOST, message.formatted(MAX_OUTPUT));
        }
        return items.addObject();
    }

    /** Appends an item to a list of the trace. */
    ObjectNode trace(String list, int operator) {
        return trace(answer, list, operator);
    }

    private static ObjectNode trace(ObjectNode answer, String list, int operator) {
        return answer.withObject("/trace").withArray(list).addObject().put("operator", operator);
    }

    /** Defers the further output of this call, because the barrier is sent after its answer. */
    void passBarrier() {
        deferred = Main.JSON.createObjectNode();
    }

    /** Defers all output at a notification, because the job may have stopped with a savepoint. */
    void deferAll() {
        deferred = answer;
        answer = Main.JSON.createObjectNode();
    }

    boolean hasDeferred() {
        return deferred != null && !deferred.isEmpty();
    }

    /** Number of deferred records in the trace. */
    int deferredRecords() {
        return deferred.at("/trace/outputs").size();
    }

    private ObjectNode target() {
        return deferred == null ? answer : deferred;
    }

    void keySelected(Object selected) {
        key = Texts.show(selected);
    }

    void forgetKey() {
        key = null;
    }

    void row(int operator, JobSink.Row row) {
        ObjectNode added = add("rows")
                .put("sink", row.sink())
                .put("key", row.key())
                .put("value", row.value())
                .put("retracts", row.retracts());
        if (row.details() != null) {
            added.setAll(row.details());
        }
        if (isTraced) {
            String sign = row.retracts() ? "-" : "";
            output(operator, sign + (row.key() == null ? "" : row.key() + ": ") + row.value());
        }
    }

    void output(int operator, Object value, TypeSerializer<?> serializer) {
        if (isTraced) {
            output(operator, Texts.decoded(value, serializer));
        }
    }

    private void output(int operator, Object value) {
        trace(target(), "outputs", operator).put("key", key).put("text", Texts.show(value));
    }

    void field(String list, int operator, Fields.Shown field) {
        trace(list, operator)
                .put("name", field.name())
                .put("is_static", field.isStatic())
                .put("text", field.text());
    }

    void put(String name, Long number) {
        if (number != null) {
            answer.put(name, number);
        }
    }

    /** Returns the answer of this call, and starts the next one with the deferred output. */
    ObjectNode take() {
        ObjectNode taken = answer;
        answer = deferred == null ? Main.JSON.createObjectNode() : deferred;
        deferred = null;
        tickets = 0;
        forgetKey();
        return taken;
    }
}
