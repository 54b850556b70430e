package stormglass.host;

import java.util.AbstractList;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.function.Function;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.contrib.streaming.state.RocksDBOptionsFactory;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.core.fs.CloseableRegistry;
import org.apache.flink.runtime.checkpoint.CheckpointOptions;
import org.apache.flink.runtime.checkpoint.SavepointType;
import org.apache.flink.runtime.state.CheckpointStorageLocationReference;
import org.apache.flink.runtime.state.CheckpointStreamFactory;
import org.apache.flink.runtime.state.CheckpointableKeyedStateBackend;
import org.apache.flink.runtime.state.OperatorStateBackend;
import org.apache.flink.runtime.state.StateBackend;
import org.apache.flink.runtime.state.StateBackendLoader;
import org.apache.flink.runtime.state.hashmap.HashMapStateBackend;
import org.apache.flink.runtime.state.internal.InternalMapState;
import org.apache.flink.runtime.state.memory.MemCheckpointStreamFactory;
import org.apache.flink.streaming.api.operators.StreamOperatorStateHandler;
import org.apache.flink.util.InstantiationUtil;
import org.apache.flink.util.function.ThrowingRunnable;
import org.rocksdb.ColumnFamilyOptions;
import org.rocksdb.DBOptions;
import org.rocksdb.Env;
import org.rocksdb.RocksMemEnv;
import stormglass.sandbox.Influence;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;

/** Creates the heap or RocksDB state backend of a session. */
public final class Backends {
    private static final int MAX_SNAPSHOT_BYTES = 1 << 28;

    private Backends() {}

    static StateBackend create(Session.Mode mode) throws Exception {
        if (!mode.usesRocksDb()) {
            StateBackend heap = new HashMapStateBackend();
            return mode.isTraced() ? new Adapted(heap, Backends::withOrderedMaps) : heap;
        }
        Configuration options = Configuration.fromMap(Map.of(
                "state.backend.type", "rocksdb",
                "state.backend.rocksdb.memory.managed", "false",
                "state.backend.rocksdb.timer-service.factory", "HEAP",
                "state.backend.rocksdb.checkpoint.transfer.thread.num", "1",
                "state.backend.rocksdb.options-factory", InMemory.class.getName()));
        ClassLoader loader = Backends.class.getClassLoader();
        return new Adapted(
                StateBackendLoader.loadStateBackendFromConfig(options, loader, null),
                Backends::withCanonicalSnapshots);
    }

    static CheckpointStreamFactory newStorage() {
        return new MemCheckpointStreamFactory(MAX_SNAPSHOT_BYTES);
    }

    /** Keeps the files of RocksDB in memory, so that opening it waits for no disk. */
    @SuppressWarnings("deprecation")
    public static final class InMemory implements RocksDBOptionsFactory {
        @Override
        public DBOptions createDBOptions(DBOptions options, Collection<AutoCloseable> toClose) {
            Env memory = new RocksMemEnv(Env.getDefault());
            toClose.add(memory);
            return options.setEnv(memory).setMaxFileOpeningThreads(1).setStatsPersistPeriodSec(0);
        }

        @Override
        public ColumnFamilyOptions createColumnOptions(
                ColumnFamilyOptions options, Collection<AutoCloseable> toClose) {
            return options;
        }
    }

    /** A backend whose keyed part is wrapped. */
    private record Adapted(
            StateBackend plain, Function<CheckpointableKeyedStateBackend<?>, Object> adapter)
            implements StateBackend {
        @Override
        @SuppressWarnings("unchecked")
        public <K> CheckpointableKeyedStateBackend<K> createKeyedStateBackend(
                KeyedStateBackendParameters<K> parameters) throws Exception {
            return (CheckpointableKeyedStateBackend<K>)
                    adapter.apply(plain.createKeyedStateBackend(parameters));
        }

        @Override
        public OperatorStateBackend createOperatorStateBackend(
                OperatorStateBackendParameters parameters) throws Exception {
            return plain.createOperatorStateBackend(parameters);
        }
    }

    /** Takes snapshots in the canonical savepoint format, which refers to no files. */
    private static Object withCanonicalSnapshots(CheckpointableKeyedStateBackend<?> backend) {
        CheckpointOptions options = new CheckpointOptions(
                SavepointType.savepoint(SavepointFormatType.CANONICAL),
                CheckpointStorageLocationReference.getDefault());
        return Reflection.wrap(backend, (method, call) -> switch (method) {
            case "snapshot" ->
                StreamOperatorStateHandler.prepareCanonicalSavepoint(
                                backend, new CloseableRegistry())
                        .snapshot(0, 0, newStorage(), options);
            // Timers are on the heap here, and keep their keys. Flink 1.20 overlooks that.
            case "isSafeToReuseKVState" -> false;
            default -> call.call();
        });
    }

    /** Makes map states iterate in the same order as in RocksDB. */
    private static Object withOrderedMaps(CheckpointableKeyedStateBackend<?> backend) {
        return Reflection.wrap(backend, (method, call) -> {
            Object result = call.call();
            return result instanceof InternalMapState<?, ?, ?, ?> map ? ordered(map) : result;
        });
    }

    private static Object ordered(InternalMapState<?, ?, ?, ?> state) {
        return Reflection.wrap(state, (method, call) -> switch (method) {
            case "entries" -> sorted(state, entry -> entry);
            case "iterator" -> sorted(state, entry -> entry).iterator();
            case "keys" -> sorted(state, Map.Entry::getKey);
            case "values" -> sorted(state, Map.Entry::getValue);
            default -> call.call();
        });
    }

    /** Returns `part` of each entry, ordered by serialized key. Removing an element also removes its entry from the state. */
    private static <K, V> Iterable<Object> sorted(
            InternalMapState<?, ?, K, V> state, Function<Map.Entry<K, V>, Object> part)
            throws Exception {
        TypeSerializer<K> keys = Reflection.read(state.getValueSerializer(), "keySerializer");
        Map<byte[], Map.Entry<K, V>> byBytes = new TreeMap<>(Arrays::compareUnsigned);
        Iterable<Map.Entry<K, V>> all = Objects.requireNonNullElse(state.entries(), List.of());
        for (Map.Entry<K, V> entry : all) {
            byBytes.put(InstantiationUtil.serializeToByteArray(keys, entry.getKey()), entry);
        }
        List<Map.Entry<K, V>> entries = new ArrayList<>(byBytes.values());
        if (entries.size() > 1) {
            Sandbox.used(Influence.MAP_ORDER);
        }
        return new AbstractList<>() {
            @Override
            public int size() {
                return entries.size();
            }

            @Override
            public Object get(int index) {
                return part.apply(entries.get(index));
            }

            @Override
            public Object remove(int index) {
                Map.Entry<K, V> entry = entries.remove(index);
                ThrowingRunnable.unchecked(() -> state.remove(entry.getKey())).run();
                return part.apply(entry);
            }
        };
    }
}
