package stormglass.sandbox;

import java.util.EnumSet;
import java.util.Set;

/**
 * The sandbox's identity for an operator, or for a source that is being recorded. Files, threads
 * and nondeterminism are attributed to it.
 */
public final class Operator {
    /** The execution attempt of a task, to which threads and connections belong. */
    public static final class Attempt {
        /** Whether a later attempt of its subtask has started. */
        public boolean isSuperseded;
        /** The next attempt on the same worker, which inherits the remaining threads. */
        public Attempt heir;
    }

    public final String label;
    /** Null outside of a task. */
    public Attempt attempt;
    /** The name that `--replace` takes, if it is a source or a part of a sink. */
    public String replaceableAs;
    /** Index of the sink whose writer or committer it is, or null. */
    public Integer sink;
    /** True for asynchronous functions, whose threads run outside the scheduler. */
    public boolean mayStartThreads;

    private Set<Influence> influences = EnumSet.noneOf(Influence.class);

    public Operator(String label) {
        this.label = label;
    }

    public synchronized void used(Influence influence) {
        influences.add(influence);
    }

    /** Returns and clears the sources of nondeterminism that the operator has used. */
    public synchronized Set<Influence> takeInfluences() {
        Set<Influence> taken = influences;
        influences = EnumSet.noneOf(Influence.class);
        return taken;
    }
}
