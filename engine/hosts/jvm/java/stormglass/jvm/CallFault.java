package stormglass.jvm;

import java.util.Locale;

/** The ways in which a call to a database or a file ends with an error. */
public enum CallFault {
    /** An error without an effect. */
    FAIL,
    /** An error after the effect. */
    LOSE_ANSWER,
    /** An error in this call and in each later one on its connection or stream. */
    BREAK_HANDLE;

    /** Ends the message of each such error. */
    public static final String MARK = " (injected fault)";

    /** Takes a name as the user writes it, such as `lose-answer`. */
    public static CallFault of(String name) {
        return valueOf(name.toUpperCase(Locale.ROOT).replace('-', '_'));
    }
}
