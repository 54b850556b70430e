package stormglass.database;

import java.io.StringReader;
import java.util.List;
import java.util.Objects;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.h2.util.ScriptReader;
import org.h2.util.StringUtils;

/** Reads a file of SQL statements, including the COPY data and psql commands of `pg_dump`. */
public final class Dump {
    private static final Pattern COPY =
            Pattern.compile("(?ims)^COPY ([^;]*) FROM stdin;\\R(.*?)^\\\\\\.$");
    private static final Pattern OTHER_FILE = Pattern.compile("(?m)^\\\\(i|ir|include|copy)\\b.*");
    private static final Pattern ESCAPE = Pattern.compile("\\\\([0-7]{1,3}|.)");

    private Dump() {}

    public static List<String> statements(String text) {
        String sql = COPY.matcher(text).replaceAll(Dump::inserts);
        Matcher command = OTHER_FILE.matcher(sql);
        if (command.find()) {
            throw EmbeddedDatabase.refuse(
                    "reads only one file, and lacks `" + command.group() + "`");
        }
        ScriptReader reader = new ScriptReader(new StringReader(sql.replaceAll("(?m)^\\\\.*", "")));
        reader.setSkipRemarks(true);
        return Stream.generate(reader::readStatement)
                .takeWhile(Objects::nonNull)
                .toList();
    }

    /** Converts a COPY block to an INSERT, quoted for use as a regex replacement. */
    private static String inserts(MatchResult copy) {
        String rows = copy.group(2)
                .lines()
                .map(row -> Stream.of(row.split("\t", -1))
                        .map(Dump::literal)
                        .collect(Collectors.joining(",", "(", ")")))
                .collect(Collectors.joining(","));
        String insert = "INSERT INTO " + copy.group(1) + " VALUES " + rows + ";";
        return rows.isEmpty() ? "" : Matcher.quoteReplacement(insert);
    }

    /** Converts a field of COPY's text format (null, hex `bytea` or text) to a SQL literal. */
    private static String literal(String field) {
        if (field.equals("\\N")) {
            return "NULL";
        } else if (field.matches("\\\\\\\\x\\p{XDigit}*") && field.length() % 2 == 1) {
            return "X'" + field.substring(3) + "'";
        }
        // Java has the escapes of COPY, except that of the vertical tab.
        return StringUtils.quoteStringSQL(ESCAPE.matcher(field)
                .replaceAll(escape -> Matcher.quoteReplacement(
                        escape.group().replace("v", "13").translateEscapes())));
    }
}
