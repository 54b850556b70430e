package stormglass.scheduler;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.jar.Attributes;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.regex.Pattern;

/**
 * The jars of an application. Each instance loads their classes separately, and so has its own
 * static fields. To save time, the Kafka libraries, RocksDB and the libraries inside Storm are
 * shared.
 *
 * <p>An instance is one simulated process of the application. All instances run in this JVM.
 */
final class ClassPath {
    private static final Pattern SHARED = Pattern.compile(
            "org\\.(rocksdb|apache\\.storm\\.(shade|thrift|generated))\\..*|org\\.apache\\.kafka\\."
                    + "(clients|common|server|shaded|streams(?!\\.examples\\.|\\.scala\\.))\\..*");
    /** The folders in which a Spring Boot jar keeps its classes and its libraries. */
    private static final String BOOT_CLASSES = "BOOT-INF/classes/";

    private static final String BOOT_LIBRARIES = "BOOT-INF/lib/";

    private final List<URL> places = new ArrayList<>();
    private final Loader shared;
    private int loaders;
    /** Null if no manifest names one. */
    String mainClass;

    /** `folder` receives the parts of nested jars. */
    ClassPath(List<String> paths, Path folder) throws IOException {
        for (String path : paths) {
            add(new File(path), folder.resolve("" + places.size()));
        }
        shared = new Loader(null);
        try {
            // It waits for a subprocess, which the scheduler does not control.
            shared.loadClass("org.rocksdb.RocksDB").getMethod("loadLibrary").invoke(null);
        } catch (ReflectiveOperationException | LinkageError absent) {
            // An application that needs it will fail with the reason.
        }
    }

    private void add(File file, Path folder) throws IOException {
        if (file.isDirectory()) {
            places.add(file.toURI().toURL());
            return;
        }
        try (JarFile jar = new JarFile(file)) {
            Attributes manifest = jar.getManifest() == null
                    ? new Attributes()
                    : jar.getManifest().getMainAttributes();
            String start = manifest.getValue("Start-Class");
            if (places.isEmpty()) {
                mainClass = start != null ? start : manifest.getValue("Main-Class");
            }
            places.add(start == null ? file.toURI().toURL() : unpack(jar, folder));
        }
    }

    /** Adds the libraries of a Spring Boot jar, and returns the folder of its classes. */
    private URL unpack(JarFile jar, Path folder) throws IOException {
        Path classes = Files.createDirectories(folder.resolve(BOOT_CLASSES));
        places.add(classes.toUri().toURL());
        for (JarEntry entry : Collections.list(jar.entries())) {
            Path file = folder.resolve(entry.getName()).normalize();
            if (!entry.isDirectory() && file.startsWith(folder)) {
                Files.createDirectories(file.getParent());
                try (InputStream contents = jar.getInputStream(entry)) {
                    Files.copy(contents, file);
                }
                if (entry.getName().startsWith(BOOT_LIBRARIES)) {
                    places.add(file.toUri().toURL());
                }
            }
        }
        return folder.toUri().toURL();
    }

    /** Puts the Storm adapter's jar first, so that its classes replace those of Storm. */
    void addAdapter(String jar) throws IOException {
        places.add(0, new File(jar).toURI().toURL());
    }

    URLClassLoader newLoader() {
        return new Loader(shared);
    }

    static boolean isShared(ClassLoader loader) {
        return loader instanceof Loader own && own.shared == null;
    }

    /** Returns a hash that tells the copies of a class apart; 0 for a class of the JDK. */
    static int hash(Class<?> type) {
        return type.getClassLoader() instanceof Loader own
                ? 31 * type.getName().hashCode() + own.number
                : 0;
    }

    private final class Loader extends URLClassLoader {
        /** Null for the shared loader itself. */
        private final Loader shared;

        private final int number = loaders++;

        Loader(Loader shared) {
            super(places.toArray(new URL[0]), getPlatformClassLoader());
            this.shared = shared;
        }

        @Override
        protected Class<?> loadClass(String name, boolean resolves) throws ClassNotFoundException {
            if (shared != null
                    && name.startsWith("org.")
                    && SHARED.matcher(name).matches()) {
                return shared.loadClass(name);
            }
            // Class loading is one-time JVM work, which must not affect the run.
            Hooks.beginOnce();
            try {
                if (!name.startsWith("org.objectweb.asm.")) {
                    return super.loadClass(name, resolves);
                }
                // The application must not see the host's copy.
                Class<?> loaded = findLoadedClass(name);
                return loaded != null ? loaded : findClass(name);
            } finally {
                Hooks.endOnce();
            }
        }
    }
}
