package stormglass.sandbox;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.CodeSigner;
import java.security.CodeSource;
import java.security.ProtectionDomain;
import java.util.Collections;
import java.util.Enumeration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import java.util.zip.ZipEntry;
import java.util.zip.ZipFile;
import org.objectweb.asm.tree.ClassNode;
import stormglass.jvm.ClassFiles;

/**
 * The job's class path. It loads the shared libraries itself, and caches the bytecode of all other
 * classes for the workers' loaders.
 *
 * <p>Shared libraries (`Packages.SHARED`) are loaded once for all simulated workers. Each
 * `WorkerLoader` defines its own copy of the other classes.
 */
final class Jars extends URLClassLoader {
    static {
        registerAsParallelCapable();
    }

    /** This class expects Hadoop in Flink's `lib`, but here Hadoop may be among the job's jars. */
    private static final String FOR_HADOOP = "org.apache.flink.runtime.util.HadoopUtils";

    /** A rewritten class. */
    record Code(byte[] bytes, ProtectionDomain domain, boolean hasOnlyConstants) {}

    private final Map<String, Optional<Code>> code = new ConcurrentHashMap<>();
    private final Map<String, Optional<Class<?>>> ofFlink = new ConcurrentHashMap<>();
    private final Map<String, Boolean> namesJob = new ConcurrentHashMap<>();
    /** A cache of scanned classes, since each traced start scans them again. */
    final Map<String, ClassNode> scanned = new HashMap<>();

    boolean embedsDatabase;
    /** Instruments the user's classes to report how they use their input. Null if not needed. */
    UnaryOperator<byte[]> watcher;

    Jars(List<String> classPath) throws IOException {
        super("libraries", new URL[0], getSystemClassLoader());
        for (String entry : classPath) {
            addURL(new File(entry).toURI().toURL());
            File[] jars = new File(entry).listFiles(file -> file.getName().endsWith(".jar"));
            for (File jar : Stream.ofNullable(jars).flatMap(Stream::of).sorted().toList()) {
                addURL(jar.toURI().toURL());
            }
        }
        if (!classPath.isEmpty()
                && classPath.get(0).endsWith(".jar")
                && new File(classPath.get(0)).isFile()) {
            addNestedJars(classPath.get(0));
        }
    }

    void add(Path jar) throws IOException {
        addURL(jar.toUri().toURL());
        code.values().removeIf(Optional::isEmpty);
    }

    /** Whether generated code names one of the job's classes, all of which the planner has read. */
    boolean isNamedIn(String source) {
        return namesJob.computeIfAbsent(source, absent -> code.entrySet().stream()
                .anyMatch(own -> own.getValue().isPresent()
                        && source.contains(own.getKey().split("\\$")[0])));
    }

    /**
     * Adds the jars that are nested in the job's jar, as PackagedProgram of Flink 1.20 and 2.3
     * does.
     */
    private void addNestedJars(String jar) throws IOException {
        try (ZipFile zip = new ZipFile(jar)) {
            for (ZipEntry entry : Collections.list(zip.entries())) {
                if (entry.getName().startsWith("lib/") && entry.getName().endsWith(".jar")) {
                    Path copy = Files.createTempFile(RunFolder.HOST, "nested", ".jar");
                    Files.write(copy, zip.getInputStream(entry).readAllBytes());
                    addURL(copy.toUri().toURL());
                }
            }
        }
    }

    /** Null if the class is not the job's, or if Flink's own comes first. */
    Code code(String name) {
        if (!code.containsKey(name)) {
            boolean isFlinks = Packages.PARENT_FIRST.contain(name)
                    && !name.equals(FOR_HADOOP)
                    && inFlink(name).isPresent();
            code.put(name, Optional.ofNullable(isFlinks ? null : read(name)));
        }
        return code.get(name).orElse(null);
    }

    /** Reads a class from the job's jars and rewrites it for the sandbox. Null if it is absent. */
    private Code read(String name) {
        String file = name.replace('.', '/') + ".class";
        URL url = name.equals(FOR_HADOOP) ? getResource(file) : findResource(file);
        if (url == null) {
            return null;
        }
        URL origin = Stream.of(getURLs())
                .filter(entry -> url.getPath().contains(entry.getPath()))
                .findFirst()
                .orElse(url);
        try (InputStream stream = url.openStream()) {
            byte[] bytes = stream.readAllBytes();
            bytes = embedsDatabase ? Bytecode.withDatabase(bytes) : bytes;
            boolean isUsers = !JobCode.isLibrary(name) && !Packages.SHARED.contain(name);
            byte[] watched = watcher != null && isUsers ? watcher.apply(bytes) : bytes;
            return new Code(
                    Packages.CLIENTS.contain(name) ? bytes : Bytecode.ofJob(watched),
                    new ProtectionDomain(new CodeSource(origin, (CodeSigner[]) null), null),
                    !Packages.SHARED.contain(name)
                            && CodeScan.hasOnlyConstants(ClassFiles.read(bytes)));
        } catch (IOException failure) {
            throw new UncheckedIOException(failure);
        }
    }

    /** Looks a class up on the JVM's own class path, which holds Flink and the host. */
    private Optional<Class<?>> inFlink(String name) {
        if (!ofFlink.containsKey(name)) {
            try {
                ofFlink.put(name, Optional.of(getParent().loadClass(name)));
            } catch (ClassNotFoundException absent) {
                ofFlink.put(name, Optional.empty());
            }
        }
        return ofFlink.get(name);
    }

    @Override
    protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
        // A shared library gets its own copy of each other library that it uses.
        Code own = Packages.SHARED.contain(name) || inFlink(name).isEmpty() ? code(name) : null;
        if (own == null) {
            return inFlink(name).orElseThrow(() -> new ClassNotFoundException(name));
        }
        synchronized (getClassLoadingLock(name)) {
            Class<?> loaded = findLoadedClass(name);
            return loaded != null
                    ? loaded
                    : defineClass(name, own.bytes, 0, own.bytes.length, own.domain);
        }
    }

    @Override
    public URL getResource(String name) {
        URL own = findResource(name);
        return own != null ? own : getParent().getResource(name);
    }

    @Override
    public Enumeration<URL> getResources(String name) throws IOException {
        List<URL> all = Collections.list(findResources(name));
        all.addAll(Collections.list(getParent().getResources(name)));
        return Collections.enumeration(all);
    }
}
