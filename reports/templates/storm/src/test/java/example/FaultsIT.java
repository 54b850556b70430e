package example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

/** Runs the packaged topology under faults. */
class FaultsIT {
    @Test
    void noWordIsLost() throws Exception {
        String executable = System.getProperty("stormglass", "stormglass");
        Process process = new ProcessBuilder(executable, "campaign", "--allow-programs")
                .redirectErrorStream(true)
                .start();
        String report = new String(process.getInputStream().readAllBytes(), UTF_8);
        assertEquals(0, process.waitFor(), "\n" + report);
    }
}
