import com.google.re2j.Pattern;
import com.google.re2j.PatternSyntaxException;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/** For each pattern on stdin, prints the arguments that it matches, as Kafka's coordinator decides, or `(refused)`. */
class MatchPatterns {
    public static void main(String[] names) {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        input.lines().forEach(line -> System.out.println(matches(line, names)));
    }

    static String matches(String text, String[] names) {
        try {
            var pattern = Pattern.compile(text);
            return String.join(" ", Arrays.stream(names).filter(name -> pattern.matcher(name).matches()).toList());
        } catch (PatternSyntaxException refusal) {
            return "(refused)";
        }
    }
}
