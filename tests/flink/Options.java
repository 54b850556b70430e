import java.lang.reflect.Modifier;
import java.util.*;
import java.util.jar.JarFile;
import org.apache.flink.configuration.ConfigOption;

/** Prints each option in the given jars with its old names, in the order in which Flink tries them. */
public class Options {
    // Other keys without a dot are suffixes, such as `interval` of a metric reporter.
    public static void main(String[] jars) throws Exception {
        var options = new TreeMap<String, Set<String>>();
        for (String jar : jars) {
            for (var entry : Collections.list(new JarFile(jar).entries())) {
                String name = entry.getName();
                if (!name.matches("org/apache/flink/(?!shaded).*Options(Internal)?\\.class"))
                    continue;
                try {
                    for (var field : Class.forName(name.replace(".class", "").replace('/', '.'))
                            .getFields()) {
                        if (Modifier.isStatic(field.getModifiers())
                                && field.trySetAccessible()
                                && field.get(null) instanceof ConfigOption<?> option
                                && (option.key().contains(".")
                                        || option.key().equals("scheduler-mode"))) {
                            var names = options.computeIfAbsent(
                                    option.key(), key -> new LinkedHashSet<>(List.of(key)));
                            option.fallbackKeys().forEach(old -> names.add(old.getKey()));
                        }
                    }
                } catch (LinkageError needsAnotherJar) {
                    System.err.println("skipped " + name);
                }
            }
        }
        options.values().forEach(names -> System.out.println(String.join(" ", names)));
    }
}
