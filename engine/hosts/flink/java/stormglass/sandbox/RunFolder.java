package stormglass.sandbox;

import java.io.File;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.apache.flink.core.fs.local.LocalFileSystem;
import org.apache.flink.util.FileUtils;
import stormglass.jvm.AccessGuard.Deed;
import stormglass.jvm.Patches;

/**
 * The file system that the job sees. Writes go to the JVM's working folder (the run folder). Reads
 * fall back to the files written during the Load request, and then to the user's folder.
 *
 * <p>The Load request runs the job's `main` once. The files that it writes are set aside, so that each session (one simulated run) starts with the same files.
 */
public final class RunFolder {
    private static final Path ROOT = Path.of("").toAbsolutePath();
    /** The folder for the host's and Flink's own temporary files. Access to it is not checked or recorded. */
    static final Path HOST = ROOT.resolve(".host");

    private static final Path NULL_DEVICE = Path.of("/dev/null");

    /** What the session has written or deleted, each with the last operator that did so. */
    private static final Map<Path, Optional<Operator>> CHANGED = new ConcurrentHashMap<>();
    /** Files that were written or renamed during a commit. */
    private static final Set<Path> COMMITTED = ConcurrentHashMap.newKeySet();
    /** Entries of the working folder that the job has made. No others are ever removed. */
    private static final Set<Path> CREATED = ConcurrentHashMap.newKeySet();
    /** Number of times that each native library has been loaded. */
    private static final Map<Path, Integer> LIBRARIES = new ConcurrentHashMap<>();

    private static final ThreadLocal<Boolean> IS_OWN_ACCESS = ThreadLocal.withInitial(() -> false);

    /** A file that an operator has written. `name` is relative to the run folder, and so the same in all processes. */
    public record Written(String name, Path file, Operator writer, boolean isCommitted) {}

    private interface Access<T> {
        T run() throws IOException;
    }

    static void install(Patches patches) throws IOException {
        Files.createDirectories(HOST);
        System.setProperty("java.io.tmpdir", ROOT.toString());
        installRemote(patches);
        patches.before(
                "java.lang.Runtime",
                "load0",
                call -> call[2] = unsharedLibrary(Path.of((String) call[2])).toString());
        patches.instead(
                "org.apache.flink.configuration.ConfigurationUtils", "parseTempDirectories", call ->
                        new String[] {HOST.toString()});
        // Flink resolves `..` before the JDK sees it.
        patches.instead("org.apache.flink.core.fs.local.LocalFileSystem", "pathToFile", call -> {
            String path = ((org.apache.flink.core.fs.Path) call[1]).getPath();
            return path.startsWith("../") ? new File((String) locate(path)) : null;
        });
    }

    /** Gives remote URIs the local file system, and fails only when such a file is opened. A file sink asks for its file system in `main`, before its path can be redirected. */
    private static void installRemote(Patches patches) {
        patches.instead(
                "org.apache.flink.core.fs.FileSystem",
                "getUnguardedFileSystem",
                call -> isRemote((URI) call[1]) ? LocalFileSystem.getSharedInstance() : null);
        patches.before("org.apache.flink.core.fs.local.LocalFileSystem", "pathToFile", call -> {
            if (isRemote(((org.apache.flink.core.fs.Path) call[1]).toUri())) {
                throw Guard.forbid(
                        "opens " + call[1],
                        "a run uses only local files",
                        "give the job a local path");
            }
        });
    }

    private static boolean isRemote(URI file) {
        return file.getScheme() != null && !file.getScheme().equals("file");
    }

    /** The files that operators have written in this session and that still exist, by name. */
    public static List<Written> written() {
        List<Written> files = new ArrayList<>();
        new TreeMap<>(CHANGED).forEach((file, writer) -> {
            if (writer.isPresent() && Files.isRegularFile(file)) {
                files.add(new Written(
                        ROOT.relativize(file).toString(),
                        file,
                        writer.get(),
                        COMMITTED.contains(file)));
            }
        });
        return files;
    }

    public static void clear() {
        for (Path entry : CREATED) {
            unguarded(() -> {
                FileUtils.deleteFileOrDirectory(entry.toFile());
                return CREATED.remove(entry);
            });
        }
        CHANGED.clear();
        COMMITTED.clear();
    }

    /** Moves the files that the Load has created out of the run folder, to where later reads find them. */
    static void keepFilesOfLoad() {
        for (Path entry : CREATED) {
            Path kept = Sandbox.request.job.filesOfLoad.resolve(entry.getFileName());
            unguarded(() -> exists(entry) ? Files.move(entry, kept) : null);
        }
        clear();
    }

    /**
     * Copies the folders created during the Load, so that a listing shows both old and new files.
     */
    public static void restoreFilesOfLoad() {
        Path kept = Sandbox.request.job.filesOfLoad;
        unguarded(() -> {
            try (Stream<Path> all = Files.walk(kept)) {
                for (Path file : all.skip(1).toList()) {
                    Path name = kept.relativize(file);
                    if (Files.isDirectory(kept.resolve(name.getName(0))) && !exists(name)) {
                        CREATED.add(ROOT.resolve(name.getName(0)));
                        CHANGED.put(Files.copy(file, ROOT.resolve(name)), Optional.empty());
                    }
                }
            }
            return kept;
        });
    }

    /** Maps any path or URL to an absolute path in the run folder. */
    public static String redirect(String location) {
        String path = location.replace(ROOT.toString(), "").replaceFirst("^\\w+:", "");
        String name = path.replace("..", "up").replace(':', '-').replaceFirst("^/*(lake/)?", "");
        return ROOT.resolve("lake").resolve(name).normalize().toString();
    }

    static void makeFolder(Object name) {
        Path path = guardedPath(name);
        if (path != null && !unguarded(() -> Files.isDirectory(path))) {
            change(Deed.CREATES, name);
        }
    }

    /** Checks and records a rename. For a folder, the records of its files move with it. */
    static void rename(Object from, Object to) {
        change(Deed.RENAMES, from);
        change(Deed.WRITES, to);
        Path source = guardedPath(from);
        Path target = guardedPath(to);
        if (source != null && target != null && Files.isDirectory(source)) {
            Map.copyOf(CHANGED).forEach((file, writer) -> {
                if (file.startsWith(source.normalize())) {
                    Path moved = target.resolve(source.relativize(file)).normalize();
                    CHANGED.put(moved, writer);
                    if (COMMITTED.remove(file) || Sandbox.isCommitting()) {
                        COMMITTED.add(moved);
                    }
                }
            });
        }
    }

    /** Returns the String, File or Path that a read of `name` really opens. */
    static Object locate(Object name) {
        Path path = guardedPath(name);
        if (path == null || !path.startsWith(ROOT)) {
            return name;
        }
        Path found = unguarded(() -> underlying(path.normalize()));
        if (found == null) {
            return name;
        }
        return name instanceof Path ? found : name instanceof File ? found.toFile() : "" + found;
    }

    /** Returns the file to read in place of `path`: one that the Load wrote, or one in the user's folder. Null if there is none, or the session has its own version. */
    private static Path underlying(Path path) {
        JobCode job = Sandbox.request.job;
        Path relative = ROOT.relativize(path);
        Path users = job.folder.resolve(relative);
        if (!path.startsWith(ROOT)) {
            return users;
        }
        if (CHANGED.containsKey(path) || exists(path)) {
            return null;
        }
        Path ofLoad = job.filesOfLoad.resolve(relative);
        return !Sandbox.isLoading() && exists(ofLoad) ? ofLoad : exists(users) ? users : null;
    }

    /**
     * Checks that a String, File or Path may be modified, records the change, and returns `name`.
     */
    static Object change(Deed deed, Object name) {
        Path path = guardedPath(name);
        if (path == null || path.equals(NULL_DEVICE)) {
            return name;
        }
        Threads.stopIfRetired();
        Path real = unguarded(() -> withoutLinks(path));
        if (real.startsWith(ROOT)) {
            unguarded(() -> note(real));
            if (deed != Deed.WRITES) {
                COMMITTED.remove(real);
            } else if (Sandbox.isCommitting()) {
                COMMITTED.add(real);
            }
        } else if (Sandbox.request.job.folders.stream().noneMatch(real::startsWith)) {
            Path folder = deed == Deed.CREATES ? real : real.getParent();
            throw Guard.forbid(
                    deed.name().toLowerCase(Locale.ROOT) + " " + name,
                    "a run writes only in its own folder",
                    "give the job a relative path without `..`, or allow it with `--allow-access "
                            + folder + "`");
        }
        return name;
    }

    /**
     * Copies a native library that was loaded before. Only one class loader may own it, but each
     * Load unpacks it under the same seeded name.
     */
    private static Path unsharedLibrary(Path library) {
        int count = LIBRARIES.merge(library, 1, Integer::sum);
        Path copy = library.resolveSibling(count + "-" + library.getFileName());
        boolean isTaken = count > 1 && library.startsWith(ROOT);
        return isTaken ? unguarded(() -> Files.copy(library, copy)) : library;
    }

    /** Records that the running operator changes a path in the run folder, after copying the underlying file there. */
    private static Path note(Path path) throws IOException {
        Path entry = ROOT.resolve(ROOT.relativize(path).getName(0));
        if (!exists(entry)) {
            CREATED.add(entry);
        }
        copyUnderlying(path);
        // A shared library may unpack its native code, once per JVM.
        Operator writer = Sandbox.initialisesSharedClass() ? null : Sandbox.operator();
        CHANGED.merge(path, Optional.ofNullable(writer), (old, last) -> last.or(() -> old));
        return path;
    }

    /**
     * Copies the underlying file and its folders into the run folder, since the job may have seen
     * that they exist.
     */
    private static void copyUnderlying(Path path) throws IOException {
        if (!exists(path)) {
            copyUnderlying(path.getParent());
            Path original = underlying(path);
            if (original != null && exists(path.getParent())) {
                Files.copy(original, path).toFile().setWritable(true);
            }
        }
    }

    static Path withoutLinks(Path path) throws IOException {
        return path.toFile().getCanonicalFile().toPath();
    }

    /** The absolute path, or null if the access is the host's own or is bound to fail. */
    private static Path guardedPath(Object name) {
        if (Sandbox.request == null || name == null || IS_OWN_ACCESS.get()) {
            return null;
        }
        // Without a locale for it, java.io writes `?` for a letter that Path refuses.
        Path path;
        try {
            path = ROOT.resolve(name.toString());
        } catch (InvalidPathException unmappable) {
            path = ROOT.resolve(name.toString().replaceAll("[^ -~]", "?"));
        }
        return path.normalize().startsWith(HOST) ? null : path;
    }

    private static boolean exists(Path path) {
        return path.toFile().exists();
    }

    /** Runs a file access of the host itself, which is neither checked nor redirected. */
    private static <T> T unguarded(Access<T> access) {
        IS_OWN_ACCESS.set(true);
        try {
            return access.run();
        } catch (IOException failure) {
            throw new UncheckedIOException(failure);
        } finally {
            IS_OWN_ACCESS.set(false);
        }
    }
}
