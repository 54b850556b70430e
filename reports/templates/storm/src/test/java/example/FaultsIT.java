package example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

/** Runs the packaged topology under faults. */
class FaultsIT {
    @Test
    void noWordIsLost() throws Exception {
        Process process = new ProcessBuilder(
                        System.getProperty("stormglass", "stormglass"),
                        "campaign",
                        "target/topology.jar",
                        "--storm=target/storm",
                        "--input=sentences=lines.txt",
                        "--seeds=20")
                .redirectErrorStream(true)
                .start();
        String report = new String(process.getInputStream().readAllBytes(), UTF_8);
        assertEquals(0, process.waitFor(), "\n" + report);
    }
}
