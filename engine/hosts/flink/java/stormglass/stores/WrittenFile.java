package stormglass.stores;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.function.Function;
import java.util.stream.Stream;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.annotation.JsonProperty;
import stormglass.sandbox.RunFolder;

/**
 * A file or table that the job has written (`WrittenFile` in `protocol.rs`). Sink, lines and
 * failure may be null.
 */
public record WrittenFile(
        String path,
        Integer sink,
        List<String> lines,
        String failure,
        @JsonProperty("is_committed") boolean committed,
        @JsonProperty("is_table") boolean table) {

    static WrittenFile table(String name, Integer sink, List<String> rows) {
        return new WrittenFile(name, sink, rows, null, true, true);
    }

    /**
     * Lists the session's tables and files, except files that Hadoop's readers skip. `isWhole` is
     * false for a replay in which a committer missed a message; its Iceberg and Paimon tables are
     * then meaningless.
     */
    public static List<WrittenFile> list(boolean isWhole, Function<Throwable, String> describe)
            throws Exception {
        List<WrittenFile> all = Database.written();
        Set<List<?>> seen = new HashSet<>();
        for (RunFolder.Written written : RunFolder.written()) {
            Path file = Path.of(written.name());
            // These marker files identify the folder of an Iceberg table and of a Paimon table.
            Path iceberg = folderWith("metadata/version-hint.text", file);
            Path table = iceberg != null ? iceberg : folderWith("schema/schema-0", file);
            Integer sink = written.writer().sink;
            if (table != null && seen.add(Arrays.asList(table, sink))) {
                Path folder = table.toAbsolutePath();
                Callable<List<String>> reader = () -> !isWhole
                        ? null
                        : iceberg != null ? Readers.iceberg(folder) : Readers.paimon(folder);
                all.add(table(table.getFileName().toString(), sink, null).read(reader, describe));
            } else if (table == null && !file.getFileName().toString().matches("[._].*")) {
                all.add(new WrittenFile(
                                written.name(), sink, null, null, written.isCommitted(), false)
                        .read(() -> Readers.file(file.toAbsolutePath()), describe));
            }
        }
        return all;
    }

    /**
     * Returns a copy with the lines, or with the reader's failure: its library can be missing, or a
     * crash may have truncated the file.
     */
    private WrittenFile read(Callable<List<String>> reader, Function<Throwable, String> describe) {
        try {
            return new WrittenFile(path, sink, reader.call(), null, committed, table);
        } catch (Exception | LinkageError thrown) {
            return new WrittenFile(path, sink, null, describe.apply(thrown), committed, table);
        }
    }

    /** The nearest folder above a file that has this entry, or null. */
    private static Path folderWith(String entry, Path file) {
        return Stream.iterate(file.getParent(), Objects::nonNull, Path::getParent)
                .filter(folder -> Files.exists(folder.resolve(entry)))
                .findFirst()
                .orElse(null);
    }
}
