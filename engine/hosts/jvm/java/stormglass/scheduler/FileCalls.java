package stormglass.scheduler;

import java.io.FileOutputStream;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;
import stormglass.jvm.CallFault;
import stormglass.jvm.FileFaults;

/**
 * Reports each write to an output file, and lets it fail.
 *
 * <p>A thread can hold a real lock of the JDK while it writes, so it cannot wait for the simulator.
 * That therefore announces its faults in advance.
 */
final class FileCalls extends FileFaults {
    static final FileCalls ONE = new FileCalls();

    private final List<Fault> armed = new ArrayList<>();
    private Pattern noOutput;

    private static final class Fault {
        String number;
        long remaining;
        CallFault how;
    }

    /** Begins a run. Paths in which `pattern` occurs are no output. */
    void begin(String pattern) {
        noOutput = Pattern.compile(pattern);
        armed.clear();
        repairHandles();
    }

    /** Takes the fields of the command `fail-write`. */
    void arm(String[] words) {
        Fault fault = new Fault();
        fault.number = words[1];
        fault.remaining = Long.parseLong(words[2]);
        fault.how = CallFault.of(words[3]);
        armed.add(fault);
    }

    @Override
    protected String outputOf(Object writer) {
        ScheduledThread me = Scheduler.current();
        if (me == null || me.onceDepth > 0) {
            return null;
        }
        Class<?> type =
                writer instanceof FileOutputStream ? FileOutputStream.class : writer.getClass();
        long field = Scheduler.UNSAFE.objectFieldOffset(type, "path");
        if (!(Scheduler.UNSAFE.getReference(writer, field) instanceof String name)) {
            return null;
        }
        Scheduler.unwindIfDead(me);
        String path = "" + RunGuard.ROOT.relativize(RunGuard.ROOT.resolve(name).normalize());
        return path.startsWith("..") || noOutput.matcher(path).find() ? null : path;
    }

    @Override
    protected CallFault onWrite(String path) {
        Fault fault = !armed.isEmpty() && --armed.get(0).remaining == 0 ? armed.remove(0) : null;
        String number = fault == null ? "none" : fault.number;
        Events.send("file", "" + Scheduler.current().instance.number, Events.encode(path), number);
        return fault == null ? null : fault.how;
    }
}
