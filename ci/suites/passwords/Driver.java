import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.PrintStream;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.apache.kafka.common.security.scram.ScramLoginModule;
import org.apache.kafka.common.serialization.*;
import sun.misc.Signal;

/** The commands `produce` and `consume` of ../fixtures/apps/drivers.py, with a login and without compression. */
public class Driver {
    public record Consumed(int partition, long offset, String key, String value) {}

    static final PrintStream OUTPUT = new PrintStream(System.out, true, UTF_8);
    static final ObjectMapper JSON = new ObjectMapper();

    public static void main(String[] arguments) throws Exception {
        var settings = loginSettings();
        settings.put("bootstrap.servers", arguments[0]);
        if (arguments[1].equals("produce")) {
            produce(settings, arguments[2]);
        } else {
            consume(settings, arguments[2], arguments[3]);
        }
    }

    static Map<String, Object> loginSettings() {
        var mechanism = System.getenv("LOGIN_MECHANISM");
        var module = mechanism.equals("PLAIN") ? PlainLoginModule.class : ScramLoginModule.class;
        var login = "%s required username=\"%s\" password=\"%s\";"
            .formatted(module.getName(), System.getenv("LOGIN_USER"), System.getenv("LOGIN_PASSWORD"));
        return new HashMap<>(Map.of(
            "security.protocol", "SASL_SSL",
            "ssl.truststore.type", "PEM",
            "ssl.truststore.location", System.getenv("LOGIN_CA_FILE"),
            "sasl.mechanism", mechanism,
            "sasl.jaas.config", login));
    }

    static void produce(Map<String, Object> settings, String topic) throws Exception {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var input = new Scanner(System.in, UTF_8);
            while (input.hasNextLine()) {
                var results = new ArrayList<Future<RecordMetadata>>();
                for (var fields : JSON.readTree(input.nextLine())) {
                    var record = new ProducerRecord<>(topic, fields.get("key").asText(), fields.get("value").asText());
                    results.add(producer.send(record));
                }
                for (var result : results) {
                    result.get();
                }
                OUTPUT.println(results.size());
            }
        }
    }

    static void consume(Map<String, Object> settings, String topic, String group) throws Exception {
        var isTerminated = new AtomicBoolean();
        Signal.handle(new Signal("TERM"), signal -> isTerminated.set(true));

        settings.put("group.id", group);
        settings.put("auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (!isTerminated.get()) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    var consumed = new Consumed(record.partition(), record.offset(), record.key(), record.value());
                    OUTPUT.println(JSON.writeValueAsString(consumed));
                }
            }
        }
    }
}
