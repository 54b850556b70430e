package stormglass.storm;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.storm.spout.ISpout;
import org.apache.storm.spout.SpoutOutputCollector;
import org.apache.storm.task.TopologyContext;
import org.apache.storm.trident.topology.TransactionAttempt;
import stormglass.scheduler.Adapter;

/**
 * Wraps a spout: traces it, limits its rate, and stops it once it has emitted enough tuples and
 * replayed all failed ones.
 */
final class TracedSpout implements ISpout {
    /** Time in which the other workers begin to listen. */
    private static final long START_MILLIS = 2_000;

    private static final long IDLE_MILLIS = 100;
    /**
     * While tuples await a replay, the spout may emit this many times `limit` new tuples, since it
     * may emit new ones first.
     */
    private static final int REPLAY_LIMITS = 3;
    /** After this many times `limit` tuples, all further ones are dropped, even replays. */
    private static final int MAX_LIMITS = 10;

    private record Message(long number, List<String> values) {}

    private final ISpout spout;
    /** The number of new tuples after which the spout is stopped. */
    private final long limit = Main.setting("tuples");
    /** Number of tuples that a spout has emitted in an earlier start. */
    private final long reached = Main.setting("reached");

    /** The minimum milliseconds between two calls of `nextTuple` that emit. */
    private final long pace = Main.setting("pace");

    private final Map<Object, Message> pending = new HashMap<>();
    /** The values of the failed tuples that it has not emitted again, by their ids. */
    private final Map<Object, List<String>> failed = new HashMap<>();

    /** The earliest time of the next call of `nextTuple`. */
    private long due = System.currentTimeMillis() + START_MILLIS;

    private long emitted;
    private long replayed;
    private int task;

    TracedSpout(ISpout spout) {
        this.spout = spout;
    }

    @Override
    public void open(
            Map<String, Object> settings, TopologyContext context, SpoutOutputCollector out) {
        Observations.TASK.set(task = context.getThisTaskId());
        Workers.QUEUE_TIMEOUT_MS.set(IDLE_MILLIS);
        SpoutOutputCollector traced = new SpoutOutputCollector(out) {
            @Override
            public List<Integer> emit(String stream, List<Object> values, Object id) {
                return onEmit(stream, values, id, own -> out.emit(stream, values, own));
            }

            @Override
            public void emitDirect(int to, String stream, List<Object> values, Object id) {
                onEmit(stream, values, id, own -> {
                    out.emitDirect(to, stream, values, own);
                    return List.of(to);
                });
            }
        };
        // The other forms of `emit` call the delegate, and not these methods.
        spout.open(settings, context, new SpoutOutputCollector(traced));
    }

    /** Traces an emitted tuple. `emit` passes it to Storm with the given message id. */
    private List<Integer> onEmit(
            String stream, List<Object> values, Object id, Function<Object, List<Integer>> emit) {
        if (!Observations.isData(stream)) {
            if (stream.matches("\\$batch|\\$success")
                    && values.get(0) instanceof TransactionAttempt attempt) {
                Observations.send(
                        "batch", task, attempt.getTransactionId(), stream.equals("$success"));
            }
            return emit.apply(id);
        }
        // A spout can also emit in a loop, in `fail` or in a thread.
        if (++emitted > MAX_LIMITS * limit) {
            if (emitted == MAX_LIMITS * limit + 1) {
                Observations.send("stopped", task, true);
            }
            Adapter.await(null, IDLE_MILLIS);
            return List.of();
        }
        List<String> texts = Observations.values(values);
        // A replay is recognised by its message id, or else by its values.
        if (failed.remove(id) != null || failed.values().remove(texts)) {
            replayed++;
        }
        if (id != null) {
            pending.put(id, new Message(TracedTuple.nextNumber(), texts));
        }
        var receivers =
                new TracedTuple.Emit(task, stream, values, id, 0, null).trace(() -> emit.apply(id));
        if (Main.setting("copies") > 1) {
            new TracedTuple.Emit(task, stream, values, null, 0, null).trace(() -> emit.apply(null));
        }
        return receivers;
    }

    @Override
    public void nextTuple() {
        long now = System.currentTimeMillis();
        long most = REPLAY_LIMITS * limit;
        long allowed = failed.isEmpty() ? Math.min(most, Math.max(limit, reached)) : most;
        if (emitted - replayed < allowed && now >= due) {
            long before = emitted;
            Observations.TASK.set(task);
            spout.nextTuple();
            due = emitted > before ? now + pace : due;
            if (before - replayed < limit && emitted - replayed >= limit) {
                Observations.send("stopped", task, false);
            }
        }
        long wait = due - System.currentTimeMillis();
        Workers.QUEUE_TIMEOUT_MS.set(wait > 0 ? Math.min(wait, IDLE_MILLIS) : IDLE_MILLIS);
    }

    @Override
    public void ack(Object id) {
        pending.remove(id);
        spout.ack(id);
    }

    @Override
    public void fail(Object id) {
        Message message = pending.remove(id);
        if (message != null) {
            failed.put(id, message.values);
            Observations.send("spout-failed", message.number);
        }
        spout.fail(id);
    }

    @Override
    public void activate() {
        spout.activate();
    }

    @Override
    public void deactivate() {
        spout.deactivate();
    }

    @Override
    public void close() {
        spout.close();
    }
}
