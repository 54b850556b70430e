package stormglass.sandbox;

import java.util.EnumSet;
import java.util.Set;

/** An operator of a task, or a source that is read once: the one to whom effects are ascribed. */
public final class Operator {
    /** The execution attempt of a task, to which threads and connections belong. */
    public static final class Attempt {
        /** Whether a later attempt of its subtask has started. */
        public boolean isSuperseded;
        /** The next attempt on the same worker, which takes over the threads that are left. */
        public Attempt heir;
    }

    public final String label;
    /** Null outside of a task. */
    public Attempt attempt;
    /** The name that `--replace` takes, if it is a source or a part of a sink. */
    public String replaceableAs;
    /** Index of the sink whose writer or committer it is, or null. */
    public Integer sink;
    /** True for asynchronous functions, whose threads take no turns. */
    public boolean mayStartThreads;

    private Set<Influence> influences = EnumSet.noneOf(Influence.class);

    public Operator(String label) {
        this.label = label;
    }

    public synchronized void used(Influence influence) {
        influences.add(influence);
    }

    /** The influences since the last call. */
    public synchronized Set<Influence> takeInfluences() {
        Set<Influence> taken = influences;
        influences = EnumSet.noneOf(Influence.class);
        return taken;
    }
}
