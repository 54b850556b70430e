package example;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.api.Test;

/** Runs the packaged application under faults. */
class FaultsIT {
    @Test
    void faultsDoNotChangeTheTotals() throws Exception {
        assertHolds("campaign", "--allow-programs");
    }

    @Test
    void rowsAndStoryAreAsStored() throws Exception {
        String snapshot = "--snapshot=src/test/snapshots";
        assertHolds("run", "--allow-programs", snapshot);
    }

    /** Fails with the report of Stormglass unless the verdict is "holds". */
    private static void assertHolds(String... arguments) throws Exception {
        var builder = new ProcessBuilder(System.getProperty("stormglass", "stormglass"));
        builder.command().addAll(List.of(arguments));
        Process process = builder.redirectErrorStream(true).start();
        String report = new String(process.getInputStream().readAllBytes(), UTF_8);
        assertEquals(0, process.waitFor(), "\n" + report);
    }
}
