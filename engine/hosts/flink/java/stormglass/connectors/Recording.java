package stormglass.connectors;

import java.lang.management.ManagementFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import org.apache.flink.api.common.typeutils.TypeSerializer;
import org.apache.flink.util.IOUtils;
import org.apache.flink.util.InstantiationUtil;
import org.apache.flink.util.function.RunnableWithException;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.Texts;
import stormglass.sandbox.Time;

/**
 * Records the elements of a real source, and stops the source when the record limit is reached or
 * it stays silent for too long.
 */
final class Recording implements SourceReading.Elements {
    /** Interval at which the watcher thread checks the source, in real time. */
    private static final long LOOK_MS = 50;
    /** How long a source may wait without an element, in real time. */
    private static final long IDLE_TIMEOUT_MS = 3_000;

    /** Unwinds the source. An Error, since sources often catch exceptions and go on. */
    private static final class Stop extends Error {}

    /** Why the recording has ended. */
    enum End {
        FINISHED,
        FULL,
        SILENT
    }

    final List<Tape.Entry> entries = new ArrayList<>();
    final List<String> texts = new ArrayList<>();
    private final TypeSerializer<Object> type;
    private final Rows rows;
    private final long limit;
    private final Set<String> openSplits = new TreeSet<>();
    private final Thread reader = Thread.currentThread();
    private volatile long lastElementAt = Sandbox.now();
    private volatile End end;
    private Thread canceller;
    private boolean hasReturned;
    private volatile AutoCloseable cancellation = () -> {};

    Recording(TypeSerializer<Object> type, long limit) throws Exception {
        this.type = type.duplicate();
        this.rows = new Rows(type, null);
        this.limit = limit;
    }

    /** Runs the source on this thread until it ends or is stopped. Exceptions after a stop are ignored. */
    End run(RunnableWithException source) throws Exception {
        Thread watcher = startDaemon(this::watch);
        try {
            source.run();
        } catch (Exception | Stop thrown) {
            if (end == null) {
                throw thrown;
            }
        } finally {
            finish();
            watcher.interrupt();
            if (canceller != null) {
                canceller.join(IDLE_TIMEOUT_MS);
            }
        }
        return end;
    }

    void onCancel(AutoCloseable action) {
        cancellation = action;
    }

    boolean isRunning() {
        return end == null;
    }

    @Override
    public synchronized void add(Object element, Long timestamp, String split) throws Exception {
        if (entries.size() >= limit) {
            stop(End.FULL);
        }
        if (end != null) {
            throw new Stop();
        }
        byte[] bytes = InstantiationUtil.serializeToByteArray(type, element);
        entries.add(new Tape.Entry(
                bytes, timestamp, split, List.copyOf(openSplits), new ArrayList<>()));
        texts.add(Texts.brief(rows.external(element)));
        // Time passes even for a source that never sleeps.
        Time.sleep(Math.max(0, lastElementAt + 1 - Sandbox.now()));
        lastElementAt = Sandbox.now();
    }

    /** Of the watermarks between two elements, the last one counts. */
    @Override
    public synchronized void addWatermark(long time, String split) {
        if (end == null && !entries.isEmpty()) {
            List<Tape.Mark> marks = entries.get(entries.size() - 1).marks();
            marks.removeIf(mark -> Objects.equals(mark.split(), split) && mark.time() <= time);
            marks.add(new Tape.Mark(split, time));
        }
    }

    @Override
    public synchronized void openSplit(String split) {
        openSplits.add(split);
    }

    @Override
    public synchronized void releaseSplit(String split) {
        openSplits.remove(split);
    }

    private synchronized void finish() {
        end = end == null ? End.FINISHED : end;
        hasReturned = true;
        Thread.interrupted();
        if (end == End.SILENT && !entries.isEmpty()) {
            // Trailing watermarks depend on the real time at which the source was stopped.
            entries.get(entries.size() - 1).marks().clear();
        }
    }

    private synchronized void stop(End reason) {
        if (end == null) {
            end = reason;
            // As in Flink, on another thread: `cancel` may wait for the source's lock or its end.
            canceller = startDaemon(() -> IOUtils.closeQuietly(cancellation));
            reader.interrupt();
        }
    }

    /** Called repeatedly, since a source may swallow an interrupt before it sees its cancellation. */
    private synchronized void interruptReader() {
        if (!hasReturned) {
            reader.interrupt();
        }
    }

    private static Thread startDaemon(Runnable work) {
        Thread thread = new Thread(work, "watcher of a source");
        thread.setDaemon(true);
        thread.start();
        return thread;
    }

    /** Runs on the watcher thread: stops the source once it falls silent, and then interrupts it until it returns. */
    private void watch() {
        try {
            long seen;
            do {
                seen = lastElementAt;
                awaitElementAfter(seen);
            } while (lastElementAt != seen);
            stop(End.SILENT);
            while (true) {
                Thread.sleep(LOOK_MS);
                interruptReader();
            }
        } catch (InterruptedException finished) {
            Thread.currentThread().interrupt();
        }
    }

    /**
     * Waits for another element or the idle timeout. Time that the reader spends waiting for a CPU
     * does not count.
     */
    private void awaitElementAfter(long seen) throws InterruptedException {
        long deadline = readerCpuMs() + IDLE_TIMEOUT_MS;
        while (lastElementAt == seen && readerCpuMs() < deadline) {
            Thread.sleep(LOOK_MS);
            // The deadline is in CPU time, so time spent blocked or asleep is subtracted from it.
            deadline -= reader.getState() == Thread.State.RUNNABLE ? 0 : LOOK_MS;
        }
    }

    @SuppressWarnings("deprecation") // Java 17, which Flink 1.20 needs, lacks `threadId`.
    private long readerCpuMs() {
        return ManagementFactory.getThreadMXBean().getThreadCpuTime(reader.getId()) / 1_000_000;
    }
}
