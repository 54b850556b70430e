package inconclusive;

import common.Numbers;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import org.apache.flink.api.common.functions.MapFunction;

/** Writes each number to the file that the argument names. */
public class WritesToFile implements MapFunction<Long, String> {
    private final String path;

    private WritesToFile(String path) {
        this.path = path;
    }

    @Override
    public String map(Long number) throws IOException {
        Files.writeString(Paths.get(path), number.toString());
        return "wrote " + number;
    }

    public static void main(String[] arguments) throws Exception {
        Numbers.print(Numbers.keyed().map(new WritesToFile(arguments[0])));
    }
}
