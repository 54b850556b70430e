package stormglass.storm;

import java.lang.ref.WeakReference;
import java.util.*;
import java.util.function.Supplier;
import org.apache.storm.task.IBolt;
import org.apache.storm.task.OutputCollector;
import org.apache.storm.task.TopologyContext;
import org.apache.storm.tuple.Tuple;
import stormglass.scheduler.Adapter;

/** Wraps a bolt, and traces what it receives, emits, acks and fails. */
final class TracedBolt implements IBolt {
    /** Time between two scans for tuples that can no longer be acked. */
    private static final long SWEEP_MILLIS = 15_000;

    private static final List<TracedBolt> ALL = new ArrayList<>();
    /** The tuple that the calling thread executes. */
    private static final ThreadLocal<Tuple> EXECUTING = new ThreadLocal<>();

    private final IBolt bolt;
    /** The tuples that an acker waits for, by their numbers. */
    private final TreeMap<Long, WeakReference<Tuple>> unanswered = new TreeMap<>();

    /** The tuples that were unanswered at the previous scan. */
    private Set<Long> swept = Set.of();
    /** The tuples that an earlier scan has already checked for garbage collection. */
    private Set<Long> held = Set.of();

    private int task;

    TracedBolt(IBolt bolt) {
        this.bolt = bolt;
        if (ALL.isEmpty()) {
            new Thread(TracedBolt::sweep, "sweeper").start();
        }
        ALL.add(this);
    }

    /**
     * Finds unacked tuples that were garbage collected: only that shows that a bolt will never ack
     * them.
     */
    private static void sweep() {
        while (true) {
            Adapter.await(null, SWEEP_MILLIS);
            boolean hasCollected = false;
            for (TracedBolt one : ALL) {
                Set<Long> old = new TreeSet<>(one.unanswered.keySet());
                old.retainAll(one.swept);
                if (!hasCollected && !one.held.containsAll(old)) {
                    System.gc();
                    hasCollected = true;
                }
                for (long number : old) {
                    if (!one.held.contains(number) && one.unanswered.get(number).get() == null) {
                        one.answer(number, "dropped");
                    }
                }
                one.held = old;
                one.swept = new TreeSet<>(one.unanswered.keySet());
            }
        }
    }

    /** Reports that a tuple was acked, failed or dropped. Number 0 is an untraced tuple. */
    private void answer(long number, String how) {
        if (number != 0) {
            unanswered.remove(number);
            Observations.send("answered", number, task, how);
        }
    }

    @Override
    public void prepare(
            Map<String, Object> settings, TopologyContext context, OutputCollector out) {
        Observations.TASK.set(task = context.getThisTaskId());
        bolt.prepare(settings, context, new OutputCollector(out) {
            @Override
            public List<Integer> emit(
                    String stream, Collection<Tuple> anchors, List<Object> values) {
                return onEmit(stream, anchors, values, () -> out.emit(stream, anchors, values));
            }

            @Override
            public void emitDirect(
                    int to, String stream, Collection<Tuple> anchors, List<Object> values) {
                onEmit(stream, anchors, values, () -> {
                    out.emitDirect(to, stream, anchors, values);
                    return List.of(to);
                });
            }

            @Override
            public void ack(Tuple tuple) {
                answer(TracedTuple.numberOf(tuple), "acked");
                out.ack(tuple);
            }

            @Override
            public void fail(Tuple tuple) {
                answer(TracedTuple.numberOf(tuple), "failed");
                out.fail(tuple);
            }
        });
    }

    private List<Integer> onEmit(
            String stream,
            Collection<Tuple> anchors,
            List<Object> values,
            Supplier<List<Integer>> emit) {
        long cause = TracedTuple.numberOf(EXECUTING.get());
        return new TracedTuple.Emit(task, stream, values, null, cause, anchors).trace(emit);
    }

    @Override
    public void execute(Tuple tuple) {
        long number = TracedTuple.numberOf(tuple);
        if (tuple instanceof TracedTuple traced) {
            // Detect values that were modified after `emit`, which a tuple within a worker shares.
            if (traced.emitted != null) {
                List<String> values = Observations.values(tuple.getValues());
                if (!values.equals(traced.emitted)) {
                    Observations.send("changed", number, values);
                }
            }
            if (!tuple.getMessageId().getAnchors().isEmpty()) {
                unanswered.put(number, new WeakReference<>(tuple));
            }
        }
        Observations.TASK.set(task);
        EXECUTING.set(tuple);
        bolt.execute(tuple);
        EXECUTING.remove();
        if (number != 0) {
            Observations.send("executed", number, task);
        }
    }

    @Override
    public void cleanup() {
        bolt.cleanup();
    }
}
