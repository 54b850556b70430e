package stormglass.host;

import java.util.Comparator;
import java.util.Map;
import java.util.Optional;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Delayed;
import java.util.concurrent.ScheduledFuture;
import java.util.concurrent.TimeUnit;
import org.apache.flink.api.common.operators.ProcessingTimeService.ProcessingTimeCallback;
import org.apache.flink.streaming.runtime.tasks.TimerService;
import org.apache.flink.streaming.runtime.tasks.mailbox.Mail;
import org.apache.flink.streaming.runtime.tasks.mailbox.TaskMailboxImpl;
import org.apache.flink.util.function.RunnableWithException;
import org.apache.flink.util.function.ThrowingRunnable;
import stormglass.connectors.Contexts.VirtualClock;
import stormglass.sandbox.Operator;
import stormglass.sandbox.Reflection;
import stormglass.sandbox.Sandbox;
import stormglass.sandbox.ThreadScheduler;

/** The mailbox and processing-time service of a task. Waiting for mail advances virtual time. */
final class Scheduler extends TaskMailboxImpl {
    private static final long LONGEST_WAIT_MS = 3_600_000;

    private record Timer(long due, long number, Operator owner, RunnableWithException action) {}

    // Ties are broken by operator label, since a restore registers timers in another order.
    private final TreeSet<Timer> timers = new TreeSet<>(Comparator.comparingLong(Timer::due)
            .thenComparing(timer -> timer.owner == null ? "" : timer.owner.label)
            .thenComparingLong(Timer::number));
    /** The operator that posted each mail, which counts as running while the mail runs. */
    private final Map<Mail, Operator> senders = new ConcurrentHashMap<>();
    /** The number of timers registered so far, which orders timers that otherwise tie. */
    private long registered;
    /** The virtual milliseconds spent in `take` since the mailbox was last drained. */
    private long waited;

    TimerService timerService() {
        return Reflection.stub(TimerService.class, (method, arguments) -> switch (method) {
            case "getClock" -> new VirtualClock();
            case "getCurrentProcessingTime" -> Sandbox.now();
            case "isTerminated" -> true;
            case "registerTimer" ->
                new Schedule((ProcessingTimeCallback) arguments[1], 0).at((long) arguments[0]);
            case "scheduleAtFixedRate", "scheduleWithFixedDelay" ->
                new Schedule((ProcessingTimeCallback) arguments[0], (long) arguments[2])
                        .at(Sandbox.now() + (long) arguments[1]);
            default -> null;
        });
    }

    /** Returns the time of the next timer, including the timeouts of the task's threads. */
    long nextTimer() {
        return Math.min(
                timers.isEmpty() ? ThreadScheduler.NEVER : timers.first().due,
                ThreadScheduler.nextWake());
    }

    void cancelTimers(Operator owner) {
        timers.removeIf(timer -> timer.owner == owner);
    }

    void fireDueTimers() throws Exception {
        long now = Sandbox.now();
        while (!timers.isEmpty() && timers.first().due <= now) {
            fireNextTimer();
            runMails();
        }
    }

    void runMails() throws Exception {
        for (Optional<Mail> mail; (mail = tryTake(MIN_PRIORITY)).isPresent(); ) {
            Operator previous = Sandbox.switchTo(senders.get(mail.get()));
            mail.get().run();
            Sandbox.switchTo(previous);
        }
        senders.clear();
        waited = 0;
    }

    @Override
    public void put(Mail mail) {
        Optional.ofNullable(Sandbox.operator()).ifPresent(sender -> senders.put(mail, sender));
        super.put(mail);
    }

    /** Instead of blocking, advances the clock from timer to timer until a mail arrives. */
    @Override
    public Mail take(int priority) {
        Optional<Mail> mail;
        while ((mail = tryTake(priority)).isEmpty()) {
            if (nextTimer() == ThreadScheduler.NEVER || waited > LONGEST_WAIT_MS) {
                throw Failures.unsupported("waiting in the mailbox for another thread");
            }
            long pause = Math.max(nextTimer(), Sandbox.now()) - Sandbox.now();
            waited += pause;
            Sandbox.advanceTo(Sandbox.now() + pause);
            if (!ThreadScheduler.runUntil(Sandbox.now())) {
                ThrowingRunnable.unchecked(this::fireNextTimer).run();
            }
        }
        return mail.get();
    }

    private void fireNextTimer() throws Exception {
        Timer timer = timers.pollFirst();
        Operator previous = Sandbox.switchTo(timer.owner);
        timer.action.run();
        Sandbox.switchTo(previous);
    }

    /** A callback that runs once, or again after each `period` if that is positive. */
    private final class Schedule extends CompletableFuture<Void> implements ScheduledFuture<Void> {
        private final ProcessingTimeCallback callback;
        private final long period;
        private Timer next;

        Schedule(ProcessingTimeCallback callback, long period) {
            this.callback = callback;
            this.period = period;
        }

        Schedule at(long time) {
            // A timer fires 1 ms after its timestamp, as in ProcessingTimeServiceUtil of Flink 1.20
            // and 2.3.
            next = new Timer(time + 1, registered++, Sandbox.operator(), () -> fire(time));
            if (time < Long.MAX_VALUE) {
                timers.add(next);
            }
            return this;
        }

        private void fire(long time) throws Exception {
            if (period > 0) {
                at(Sandbox.now() - 1 + period);
            } else {
                complete(null);
            }
            callback.onProcessingTime(time);
        }

        @Override
        public boolean cancel(boolean mayInterrupt) {
            timers.remove(next);
            return super.cancel(mayInterrupt);
        }

        @Override
        public long getDelay(TimeUnit unit) {
            return unit.convert(next.due - Sandbox.now(), TimeUnit.MILLISECONDS);
        }

        @Override
        public int compareTo(Delayed other) {
            TimeUnit unit = TimeUnit.MILLISECONDS;
            return Long.compare(getDelay(unit), other.getDelay(unit));
        }
    }
}
