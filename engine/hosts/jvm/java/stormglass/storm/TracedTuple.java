package stormglass.storm;

import java.nio.ByteBuffer;
import java.util.Collection;
import java.util.List;
import java.util.function.Supplier;
import org.apache.storm.tuple.Tuple;
import org.apache.storm.tuple.TupleImpl;

/**
 * A tuple that carries the number of the `emit` call that created it. Between workers, the number
 * is appended to its bytes.
 */
final class TracedTuple extends TupleImpl {
    /** A tuple's number, and whether the tuple is being deserialized. */
    private record Mark(long number, boolean isRead) {}

    /** The tuple that the calling thread emits, writes or reads; 0 for one of Storm's own. */
    private static final ThreadLocal<Mark> MARK = ThreadLocal.withInitial(() -> new Mark(0, false));

    /** The number of the tuple that the calling thread is serializing. */
    private static final ThreadLocal<Long> WRITTEN = new ThreadLocal<>();
    /** The latest tuple number. Its high 32 bits identify this start of a worker. */
    private static long lastNumber = Main.setting("incarnation") << 32;

    final long number;
    /** The values at the time of `emit`, unless the tuple has been serialized. */
    final transient List<String> emitted;

    private TracedTuple(Tuple tuple, Mark mark) {
        super(tuple);
        number = mark.number;
        emitted = mark.isRead ? null : Observations.values(getValues());
    }

    static Object of(Object tuple) {
        return MARK.get().number == 0 ? tuple : new TracedTuple((Tuple) tuple, MARK.get());
    }

    static long nextNumber() {
        return lastNumber + 1;
    }

    static long numberOf(Object tuple) {
        return tuple instanceof TracedTuple traced ? traced.number : 0;
    }

    /**
     * One call of `emit`. `message` is a spout's message id. `cause` is the number of the tuple
     * that a bolt is executing, or 0.
     */
    record Emit(
            int task,
            String stream,
            List<Object> values,
            Object message,
            long cause,
            Collection<Tuple> anchors) {
        /** Lets `emit` pass the tuple to Storm, which returns its receivers. */
        List<Integer> trace(Supplier<List<Integer>> emit) {
            boolean isData = Observations.isData(stream);
            Mark mark = new Mark(isData ? ++lastNumber : 0, false);
            Observations.TASK.set(task);
            MARK.set(mark);
            try {
                List<Integer> receivers = emit.get();
                if (isData) {
                    Observations.send(
                            "emitted",
                            mark.number,
                            task,
                            stream,
                            Observations.values(values),
                            receivers,
                            message == null ? null : Observations.text(message),
                            cause,
                            anchors == null
                                    ? List.of()
                                    : anchors.stream()
                                            .map(TracedTuple::numberOf)
                                            .toList());
                }
                return receivers;
            } catch (RuntimeException failure) {
                // A bolt may catch it.
                Observations.threw(failure);
                throw failure;
            } finally {
                MARK.remove();
            }
        }
    }

    static void beginWriting(Object tuple) {
        WRITTEN.set(numberOf(tuple));
    }

    static byte[] withNumber(byte[] bytes) {
        return ByteBuffer.allocate(bytes.length + Long.BYTES)
                .put(bytes)
                .putLong(WRITTEN.get())
                .array();
    }

    static void beginReading(byte[] bytes) {
        MARK.set(new Mark(ByteBuffer.wrap(bytes).getLong(bytes.length - Long.BYTES), true));
    }
}
