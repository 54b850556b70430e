package stormglass.host;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.core.memory.DataOutputSerializer;
import org.apache.flink.runtime.state.HeapBroadcastState;
import org.apache.flink.runtime.state.KeyedStateBackend;
import org.apache.flink.runtime.state.OperatorStateBackend;
import org.apache.flink.runtime.state.PartitionableListState;
import org.apache.flink.runtime.state.heap.StateTable;
import org.apache.flink.streaming.api.operators.StreamOperator;
import org.apache.flink.streaming.api.operators.StreamOperatorStateHandler;
import org.apache.flink.util.function.ThrowingRunnable;
import org.apache.flink.util.function.TriConsumer;
import stormglass.sandbox.Fields;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Texts;

/** Inspects the state backends of an operator. */
final class States {
    private final Object keyed;
    private final OperatorStateBackend unkeyed;
    /** Represents the state that a replaced source would have had. */
    private final Map<String, ?> offsets;

    States(StreamOperator<?> operator, Origin origin) {
        offsets = origin.keepsOffsets() ? Map.of("offsets", origin) : Map.of();
        StreamOperatorStateHandler handler = Reflection.readOrNull(operator, "stateHandler");
        // Asynchronous state is an adaptor around the same backends.
        Object adaptor = Reflection.readOrNull(handler, "asyncKeyedStateBackend");
        keyed = Reflection.unwrap(
                Reflection.readOrNull(adaptor == null ? handler : adaptor, "keyedStateBackend"));
        unkeyed = handler == null ? null : handler.getOperatorStateBackend();
    }

    void onKey(Consumer<Object> listener) {
        if (keyed instanceof KeyedStateBackend<?> backend) {
            backend.registerKeySelectionListener(listener::accept);
        }
    }

    /** Returns the names of the states that the operator has registered or restored. */
    Set<String> names() {
        return union(tables(), lists(), broadcasts(), map(keyed, "kvStateInformation"), offsets);
    }

    /** Returns the names of the states that the operator has registered since it started. */
    Set<String> askedNames() {
        return union(
                map(keyed, "keyValueStatesByName"),
                map(unkeyed, "accessedStatesByName"),
                map(unkeyed, "accessedBroadcastStatesByName"),
                offsets);
    }

    /** Returns the TTL of each state that has one, in milliseconds. */
    Stream<Long> timesToLive() {
        return map(keyed, "keyValueStatesByName").values().stream()
                .map(state -> Reflection.<Long>readOrNull(state, "ttl"))
                .filter(Objects::nonNull);
    }

    /** Returns the keys and values of each heap state as JSON, by state name. */
    Map<String, List<String>> contents() {
        Map<String, List<String>> all = new TreeMap<>();
        forEachValue(
                (name, value, serializer) -> all.computeIfAbsent(name, absent -> new ArrayList<>())
                        .add(Texts.show(Texts.decoded(value, serializer))));
        return all;
    }

    boolean hasListEntries() {
        return lists().values().stream().anyMatch(list -> list.get().iterator().hasNext());
    }

    /** Returns what a serializer round trip changes in each heap state, by state name. */
    Map<String, String> alterations() {
        Map<String, String> found = new TreeMap<>();
        forEachValue((name, value, serializer) ->
                found.computeIfAbsent(name, first -> Fields.alteration(value, serializer)));
        return found;
    }

    void serializeEachValue() {
        forEachValue((name, value, serializer) -> ThrowingRunnable.unchecked(
                        () -> serializer.serialize(value, new DataOutputSerializer(1)))
                .run());
    }

    /** Visits each key and value of keyed heap state, and each value of operator state. */
    private void forEachValue(TriConsumer<String, Object, TypeSerializer<Object>> visitor) {
        tables().forEach((name, table) -> table.forEach(entry -> {
            visitor.accept(name, entry.getState(), table.getStateSerializer());
            visitor.accept(name, entry.getKey(), table.getKeySerializer());
        }));
        lists().forEach((name, list) -> list.get()
                .forEach(value -> visitor.accept(
                        name, value, list.getStateMetaInfo().getPartitionStateSerializer())));
        broadcasts().forEach((name, map) -> map.entries()
                .forEach(entry -> visitor.accept(
                        name, entry.getValue(), map.getStateMetaInfo().getValueSerializer())));
    }

    private Map<String, StateTable<Object, ?, Object>> tables() {
        return map(keyed, "registeredKVStates");
    }

    private Map<String, PartitionableListState<Object>> lists() {
        return map(unkeyed, "registeredOperatorStates");
    }

    private Map<String, HeapBroadcastState<?, Object>> broadcasts() {
        return map(unkeyed, "registeredBroadcastStates");
    }

    private static <T> Map<String, T> map(Object backend, String field) {
        return Objects.requireNonNullElse(Reflection.readOrNull(backend, field), Map.of());
    }

    @SafeVarargs
    private static Set<String> union(Map<String, ?>... maps) {
        Set<String> names = new TreeSet<>();
        for (Map<String, ?> map : maps) {
            names.addAll(map.keySet());
        }
        return names;
    }
}
