import java.time.Duration;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import sun.misc.Signal;

/** A group member as in ../fixtures/groups/consumers.py. An extra argument names the assignment strategy,
 * is `consumer` for that group protocol, or is a setting such as `client.rack=a`. */
public class Member {
    public static void main(String[] arguments) throws Exception {
        Set<String> asked = ConcurrentHashMap.newKeySet();
        for (var name : List.of("TERM", "USR1")) Signal.handle(new Signal(name), signal -> asked.add(name));
        Map<String, Object> settings = new HashMap<>(Map.of(
            "bootstrap.servers", arguments[0], "group.id", arguments[1], "session.timeout.ms", arguments[3],
            "heartbeat.interval.ms", 500, "auto.offset.reset", "earliest", "enable.auto.commit", false));
        if (arguments.length > 4 && arguments[4].equals("consumer")) {
            settings.put("group.protocol", "consumer");
            settings.keySet().removeAll(List.of("session.timeout.ms", "heartbeat.interval.ms"));
        } else if (arguments.length > 4 && arguments[4].contains("=")) {
            settings.put(arguments[4].split("=")[0], arguments[4].split("=")[1]);
        } else if (arguments.length > 4) {
            settings.put("partition.assignment.strategy", "org.apache.kafka.clients.consumer." + arguments[4]);
        }
        try (var reader = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            reader.subscribe(List.of(arguments[2]));
            while (!asked.contains("TERM")) {
                var records = reader.poll(Duration.ofMillis(100));
                if (records.isEmpty()) continue;
                records.forEach(record -> System.out.println(record.partition() + " " + record.offset()));
                boolean isLate = asked.remove("USR1");
                if (isLate) new ProcessBuilder("sh", "-c", "kill -STOP $PPID").start().waitFor();
                try {
                    reader.commitSync();
                } catch (KafkaException error) {
                    System.out.println((isLate ? "refused " : "failed ") + error.getClass().getSimpleName());
                }
            }
        }
    }
}
