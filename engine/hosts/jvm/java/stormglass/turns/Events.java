package stormglass.turns;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.IOException;
import java.util.Base64;

/** The lines to the simulator: `!`, a name, and fields. Texts and bytes are in Base64. */
final class Events {
    private static final FileOutputStream OUT = new FileOutputStream(FileDescriptor.out);
    private static final StringBuilder UNSENT = new StringBuilder();
    private static final int MAX_UNSENT = 1 << 20;

    /** Whether the simulator must see the unsent events before the clock advances. */
    static boolean areUrgent;

    /** Adds an event to which the simulator must react at this instant. */
    static void send(String name, String... fields) {
        note(name, fields);
        areUrgent = true;
        Turns.stop();
    }

    /** Adds an event that can wait. */
    static void note(String name, String... fields) {
        UNSENT.append('!')
                .append(name)
                .append(' ')
                .append(String.join(" ", fields))
                .append('\n');
        if (UNSENT.length() > MAX_UNSENT) {
            Turns.stop();
        }
    }

    static void flush() throws IOException {
        OUT.write(UNSENT.toString().getBytes(UTF_8));
        UNSENT.setLength(0);
        areUrgent = false;
    }

    /** Ends the JVM, since the run cannot continue. The result is for a `throw`. */
    static Error fail(String reason) {
        try {
            OUT.write(("\n!fail " + encode(reason) + "\n").getBytes(UTF_8));
        } catch (IOException closed) {
            // The simulator has gone.
        }
        // The simulator kills the JVM. Until then, the program must not continue.
        while (true) {
            Turns.UNSAFE.park(false, 0);
        }
    }

    static String encode(String text) {
        return Base64.getEncoder().encodeToString(text.getBytes(UTF_8));
    }

    static String decode(String field) {
        return new String(Base64.getDecoder().decode(field), UTF_8);
    }
}
