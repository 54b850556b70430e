package stormglass.jvm;

import java.io.FileOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.FileChannel;
import java.util.ArrayList;
import java.util.List;

/** Lets writes to files fail. Only one thread at a time may be watched. */
public abstract class FileFaults {
    /** The classes through which writes pass, except gathering ones, transfers and mapped files. Both have a field `path`. */
    private static final List<String> WRITERS =
            List.of("java.io.FileOutputStream", "sun.nio.ch.FileChannelImpl");

    /** The streams and channels whose writes all fail. */
    private final List<Object> broken = new ArrayList<>();
    /** Whether the hook itself is writing. */
    private boolean isWriting;

    /** Returns the name of the output file behind a stream or channel; null if it is not watched. */
    protected abstract String outputOf(Object writer);

    /** Is called before each write to an output file. Returns null if that may proceed. */
    protected abstract CallFault onWrite(String output);

    public final void install(Patches patches) {
        for (String type : WRITERS) {
            patches.before(type, "write\\((\\[B|I\\)|Ljava/nio/ByteBuffer;)", this::intercept);
        }
    }

    /** Begins a run. */
    public final void repairHandles() {
        broken.clear();
    }

    /** Throws the checked exception of the patched method, if the write fails. */
    @SuppressWarnings("unchecked")
    private <T extends Exception> void intercept(Object[] call) throws T {
        String output = isWriting ? null : outputOf(call[0]);
        try {
            if (output != null) {
                inject(output, call);
            }
        } catch (IOException failure) {
            throw (T) failure;
        }
    }

    private void inject(String output, Object[] call) throws IOException {
        if (broken.contains(call[0])) {
            throw new IOException("Stale file handle" + CallFault.MARK);
        }
        CallFault fault = onWrite(output);
        if (fault == null) {
            return;
        } else if (fault == CallFault.BREAK_HANDLE) {
            broken.add(call[0]);
        } else if (fault == CallFault.LOSE_ANSWER) {
            write(call);
        }
        throw new IOException("Input/output error" + CallFault.MARK);
    }

    private void write(Object[] call) throws IOException {
        isWriting = true;
        try {
            if (call[0] instanceof FileChannel channel && call.length == 3) {
                channel.write((ByteBuffer) call[1], (long) call[2]);
            } else if (call[0] instanceof FileChannel channel) {
                channel.write((ByteBuffer) call[1]);
            } else if (call[1] instanceof Integer single) {
                ((FileOutputStream) call[0]).write(single);
            } else if (call.length == 2) {
                ((FileOutputStream) call[0]).write((byte[]) call[1]);
            } else {
                ((FileOutputStream) call[0]).write((byte[]) call[1], (int) call[2], (int) call[3]);
            }
        } finally {
            isWriting = false;
        }
    }
}
