package stormglass.sql;

import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * One statement of a script, without comments. Its text is padded to its original position, so that
 * Flink's errors name the script's lines. Flink's own statement splitter is not in `lib`.
 */
record Statement(int number, int line, String text) {
    /** Quoted text and hints, then comments, and then the end of a statement. */
    private static final Pattern TOKEN =
            Pattern.compile("(?s)'[^']*+'|`[^`]*+`|\"[^\"\n]*+\"|/\\*\\+.*?\\*/"
                    + "|(?<comment>--[^\n]*+|/\\*.*?\\*/|\\A\uFEFF)|(?<end>;|\\z)");

    private static final Pattern SET_BEGIN = Pattern.compile(
            "(?i)\\s*+(EXECUTE|EXPLAIN|COMPILE|(?=STATEMENT))[^;]*?STATEMENT\\s+SET\\s+BEGIN\\b");
    private static final Pattern SET_END = Pattern.compile("(?i);\\s*+END\\s*+\\z");

    static List<Statement> split(String script) {
        List<Statement> statements = new ArrayList<>();
        StringBuilder plain = new StringBuilder(script);
        int start = 0;
        for (Matcher token = TOKEN.matcher(script); token.find(); ) {
            if (token.group("comment") != null) {
                plain.replace(token.start(), token.end(), blank(token.group()));
            } else if (token.group("end") != null) {
                String text = plain.substring(start, token.start());
                if (isOpenSet(text) && token.start() < script.length()) {
                    continue;
                }
                if (!text.isBlank()) {
                    int first = token.start() - text.stripLeading().length();
                    statements.add(after(script.substring(0, first), statements.size() + 1, text));
                }
                start = token.end();
            }
        }
        return statements;
    }

    boolean startsWith(String expression) {
        return Pattern.compile("(?i)\\s*+(" + expression + ")\\b").matcher(text).lookingAt();
    }

    /** Creates a statement, padded to the line and column at which `before` ends. */
    private static Statement after(String before, int number, String text) {
        int lines = (int) before.chars().filter(letter -> letter == '\n').count();
        int column = before.length() - before.lastIndexOf('\n') - 1;
        return new Statement(
                number, lines + 1, "\n".repeat(lines) + " ".repeat(column) + text.strip());
    }

    /** Whether the text begins a statement set without ending it, so that `;` does not split it. */
    private static boolean isOpenSet(String text) {
        return SET_BEGIN.matcher(text).lookingAt() && !SET_END.matcher(text).find();
    }

    static String blank(String text) {
        StringBuilder spaces = new StringBuilder();
        text.chars().forEach(letter -> spaces.append(letter == '\n' ? '\n' : ' '));
        return spaces.toString();
    }
}
