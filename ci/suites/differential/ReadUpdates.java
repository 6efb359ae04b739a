import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints `PARTITION OFFSET KEY VALUE` for each record until it is killed. Arguments: BROKERS TOPIC GROUP. */
class ReadUpdates {
    public static void main(String[] arguments) {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "group.id", arguments[2]);
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(arguments[1]));

        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                var value = Objects.toString(record.value(), "");
                System.out.println(record.partition() + " " + record.offset() + " " + record.key() + " " + value);
            }
        }
    }
}
