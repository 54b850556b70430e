package stormglass.scheduler;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;

/**
 * One instance's values of the static counters in shared classes, which number clients and threads.
 * They are swapped in while a thread of the instance runs.
 */
final class Counters {
    private static final List<Number> SHARED = new ArrayList<>();
    private static final List<Long> FIRST_VALUES = new ArrayList<>();
    private static Counters active = new Counters();

    private final List<Long> values = new ArrayList<>();

    /** Adds an `AtomicInteger` or an `AtomicLong` with its first value. */
    static void add(Number counter) {
        SHARED.add(counter);
        FIRST_VALUES.add(counter.longValue());
    }

    void activate() {
        if (active == this) {
            return;
        }
        active.values.clear();
        for (int i = 0; i < SHARED.size(); i++) {
            active.values.add(SHARED.get(i).longValue());
            long own = (i < values.size() ? values : FIRST_VALUES).get(i);
            if (SHARED.get(i) instanceof AtomicInteger small) {
                small.set((int) own);
            } else {
                ((AtomicLong) SHARED.get(i)).set(own);
            }
        }
        active = this;
    }
}
