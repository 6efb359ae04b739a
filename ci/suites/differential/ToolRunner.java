import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.util.Scanner;
import org.apache.kafka.common.utils.internals.Exit;

/** Runs Kafka's command-line tools in one JVM. Reads a Command from each line and prints a Result, both as JSON. */
public class ToolRunner {
    public record Command(String mainClass, String[] arguments) {}

    public record Result(int status, String stdout, String stderr) {}

    private static final ByteArrayOutputStream stdout = new ByteArrayOutputStream();
    private static final ByteArrayOutputStream stderr = new ByteArrayOutputStream();
    private static Result result;

    /** Unwinds the stack of a tool that wants to end the process. */
    private static class Exited extends Error {}

    public static void main(String[] arguments) throws Exception {
        PrintStream results = System.out;
        System.setOut(new PrintStream(stdout, true));
        System.setErr(new PrintStream(stderr, true));
        Exit.setExitProcedure((code, message) -> {
            finish(code);
            throw new Exited();
        });

        var json = new ObjectMapper();
        var commands = new Scanner(System.in);
        while (commands.hasNextLine()) {
            Command command = json.readValue(commands.nextLine(), Command.class);
            results.println(json.writeValueAsString(run(command)));
        }
    }

    private static Result run(Command command) throws ReflectiveOperationException {
        stdout.reset();
        stderr.reset();
        result = null;

        try {
            var main = Class.forName(command.mainClass()).getMethod("main", String[].class);
            main.invoke(null, (Object) command.arguments());
            finish(0);
        } catch (InvocationTargetException thrown) {
            thrown.getCause().printStackTrace();
            finish(1);
        }
        return result;
    }

    /** Only the first exit counts: a tool may catch Exited, print it, and exit again. */
    private static void finish(int status) {
        if (result == null) {
            result = new Result(status, stdout.toString(), stderr.toString());
        }
    }
}
