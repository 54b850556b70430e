package stormglass.connectors;

import java.util.HashSet;
import java.util.Locale;
import java.util.Set;

/**
 * Gives the chains, sources and sinks of a job unique names of lower-case letters, digits and `-`.
 */
public final class Names {
    private static final int MAX_LENGTH = 40;

    private final Set<String> taken = new HashSet<>();

    public String unique(String wish) {
        String stem = plain(wish).isEmpty() ? "unnamed" : plain(wish);
        String name = stem;
        for (int number = 2; !taken.add(name); number++) {
            name = stem + "-" + number;
        }
        return name;
    }

    static String plain(String text) {
        String words = text.replaceAll("([a-z0-9])([A-Z])", "$1-$2")
                .toLowerCase(Locale.ROOT)
                .replaceAll("[^a-z0-9]+", "-");
        return words.substring(0, Math.min(words.length(), MAX_LENGTH)).replaceAll("^-|-$", "");
    }
}
