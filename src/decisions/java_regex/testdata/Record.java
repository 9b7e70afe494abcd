// Writes what Java makes of patterns: `java -Dfile.encoding=UTF-8 Record.java 400 > java17.tsv`. The argument is the
// number of random patterns that follow the listed ones. A line has a pattern and a replacement, then for each text of
// the first line whether it matches as a whole (+ or -) and the text with all matches replaced (! if that fails).
import java.util.*;
import java.util.regex.*;

public class Record {
    static final String[] TEXTS = {
        "", "a", "ab", "aab", "abab", "Ba-1", "a,b,a", "é_É k", "b\n", "a\r\n", "e\u0301]&", "CN=José-1.x,OU=Svc",
    };
    static final String[] LISTED = {
        "^CN=([\\w-.é]+),.*$", "^CN=(?!admin)([^,]+).*$", "^CN=(\\w+).*$", ".*", "(.*)", "(?i)cn=(JOSé).*",
        "(?i)(É)", "^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$", "^CN=(.*?),OU=(.*?)(,.*)?$", "(?<=CN=)(\\p{L}+)",
        "(\\p{Alpha}+)", "([[:alpha:]]+)", "\\QCN=\\E(.*)", "(\\Q.x", "(?<n>a)\\k<n>", "(a)b\\1", "(\\w++),",
        "(?>a*)(b)", "([a-z&&[^b]]+)", "([]a]+)", "([^]a]+)", "(\\<|\\>|\\/|\\=)", "([a~~b--1])", "([+--])",
        "(\\b.)", "(\\B.)", "(.)$", "(?s)(.+)\\Z", "(\\u00e9|\\x61|\\0142|\\cJ)", "(\\p{IsLatin}+)", "(\\pL\\PL)",
        "(?i)(\\p{Lu}+)", "(?i)(\\p{Upper}+)", "(?i)([^A]+)", "(\\h|\\v)", "(.*a|.*b)", "(a|ab)(b?)", "(?P<n>a)",
        "(?<a_b>a)", "a{,2}", "a)", "(a", "[a", "[b-a]", "*a", "a**", "\\y", "\\p{Greek}", "a\\",
    };
    static final String[] ATOMS = {
        "a", "a", "a", "b", "b", "B", ",", "é", ".", ".", "\\w", "\\W", "\\s", "\\d", "[ab]", "[^a]", "[^,]", "^",
        "$", "\\b", "\\1", "(?i)", "(?s)",
    };
    static final String[] IN_CLASS = {
        "a", "b", "A", "z", "-", "-", "^", "]", "[", "&", "&&", "&&[", "\\w", "\\S", "é", "1", "\\]", "[^a]",
        "\\Q-\\E",
    };
    static final String[] OPENINGS = {"(", "(", "(", "(", "(?:", "(?:", "(?i:", "(?=", "(?!", "(?<=", "(?<!", "(?>"};
    static final String[] QUANTIFIERS = {
        "*", "+", "?", "*?", "+?", "??", "*+", "?+", "{2}", "{1,2}", "{0,2}?", "{1,}",
    };
    static final String[] REPLACEMENTS = {"<$0>", "<$0>", "<$1>", "<$1>", "<$1|$2>", "$2", "$12\\$"};
    static final Random RANDOM = new Random(1);

    static String any(String[] choices) { return choices[RANDOM.nextInt(choices.length)]; }

    static String pattern(int depth) {
        var text = new StringBuilder();
        for (int atoms = 1 + RANDOM.nextInt(3); atoms > 0; atoms--) {
            int kind = RANDOM.nextInt(12);
            if (kind < 4 && depth < 3) text.append(any(OPENINGS) + pattern(depth + 1) + ")");
            else if (kind == 4) text.append("[" + any(IN_CLASS) + any(IN_CLASS) + any(IN_CLASS) + "]");
            else text.append(any(ATOMS));
            if (RANDOM.nextInt(3) == 0) text.append(any(QUANTIFIERS));
            if (RANDOM.nextInt(9) == 0) text.append("|");
        }
        return text.toString();
    }

    static String line(String pattern, String replacement) {
        var line = new StringBuilder(pattern + "\t" + replacement);
        try {
            var compiled = Pattern.compile(pattern);
            for (var text : TEXTS) {
                line.append(compiled.matcher(text).matches() ? "\t+" : "\t-");
                try {
                    line.append(compiled.matcher(text).replaceAll(replacement));
                } catch (RuntimeException e) {
                    line.append("!");
                }
            }
        } catch (PatternSyntaxException | NullPointerException e) {
            // An invalid pattern has no results. Java 17 notices some only when it uses them.
            return pattern + "\t" + replacement;
        }
        return line.toString();
    }

    public static void main(String[] arguments) {
        var lines = new ArrayList<>(List.of(String.join("\t", TEXTS)));
        for (var pattern : LISTED) lines.add(line(pattern, pattern.contains("(") ? "<$1>" : "<$0>"));
        lines.add("");
        for (int i = 0; i < Integer.parseInt(arguments[0]); i++) lines.add(line(pattern(0), any(REPLACEMENTS)));
        var out = new java.io.PrintStream(System.out, false, java.nio.charset.StandardCharsets.UTF_8);
        for (var line : lines) out.println(line.replace('\n', '␊').replace('\r', '␍'));
        out.flush();
    }
}
