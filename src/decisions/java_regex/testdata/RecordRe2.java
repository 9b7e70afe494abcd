// Writes what RE2/J makes of patterns: `java -Dfile.encoding=UTF-8 -cp re2j-1.8.jar RecordRe2.java 200 > re2j.tsv`. The
// argument is the number of random patterns that follow the listed ones. A line has a pattern, then for each text of the
// first line whether it matches as a whole (+ or -). An invalid pattern has no results.
import com.google.re2j.*;
import java.util.*;

public class RecordRe2 {
    static final String[] TEXTS = {
        "", "a", "A", "ab", "a.b", "a-b_1", "a\nb", "\n", "é", "É", "aé", "ß", "σ", "ς", "Ж", "中", "٣", "(", "$", "&",
        " ", "\u00a0", "\u2028", "\u0378", "\u212a", "\u0345", "µ",
    };
    static final String[] ATOMS = {
        "a", "b", "k", "é", "Σ", ".", ".*", "\\Qa.b\\E", "\\Q(", "[\\w-.]+", "\\w", "\\W", "\\d", "\\s", "\\S", "[^a]",
        "[a&&b]", "[à-ÿ]", "[[:^alpha:]]", "\\pL", "\\PL", "\\p{Lu}", "\\p{Ll}", "\\p{Lt}", "\\p{^Greek}", "\\p{Han}",
        "\\p{Common}", "\\pN", "\\pM", "\\pC", "\\p{Cs}", "\\p{Zl}", "\\p{Ps}", "\\p{Sc}", "\\p{Letter}", "\\b", "\\B",
        "^", "$", "\\n", "a$\\n^b", "(?m)a$\\n^b", "(?s).", "(?s:a).b", "(?s)(?-s).", "(?x)a", "\\x{d800}", "\\é",
        "[\\x{80}-\\x{dfff}]", "[^\\x{d800}-\\x{dfff}]",
    };
    static final String[] JOINTS = {"", "", "*", "?", "*?", "|", "|", "{0,2}", "(?i)", "(?s)", "(?m)"};

    public static void main(String[] arguments) {
        var patterns = new ArrayList<>(List.of(ATOMS));
        var foldable = Arrays.stream(ATOMS).filter(atom -> !atom.contains("dfff")).toList();
        for (var atom : foldable) patterns.add("(?i)" + atom);
        var random = new Random(1);
        for (int i = 0; i < Integer.parseInt(arguments[0]); i++) {
            var pattern = "";
            for (int atoms = 0; atoms < 3; atoms++) {
                pattern += foldable.get(random.nextInt(foldable.size())) + JOINTS[random.nextInt(JOINTS.length)];
            }
            patterns.add(pattern);
        }
        System.out.println(String.join("\t", TEXTS).replace('\n', '␊'));
        for (var pattern : patterns) System.out.println(pattern + "\t" + results(pattern));
    }

    static String results(String pattern) {
        try {
            var compiled = Pattern.compile(pattern);
            return String.join("", Arrays.stream(TEXTS).map(text -> compiled.matches(text) ? "+" : "-").toList());
        } catch (PatternSyntaxException e) {
            return "";
        }
    }
}
