import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Writes and reads lines with the defaults of Java's client. See ../fixtures/lines.py for the arguments. */
class Lines {
    static final PrintStream OUTPUT = new PrintStream(System.out, true, UTF_8);

    public static void main(String[] arguments) throws IOException {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[1]));
        if (arguments[0].equals("read")) {
            read(settings, new TopicPartition(arguments[2], 0), Integer.parseInt(arguments[3]));
        } else {
            settings.put("compression.type", arguments[3]);
            write(settings, arguments[2]);
        }
    }

    static void write(Map<String, Object> settings, String topic) throws IOException {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var lines = new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().iterator();
            for (int number = 0; lines.hasNext(); number++) {
                var record = new ProducerRecord<>(topic, Integer.toString(number), lines.next());
                producer.send(record, (written, error) -> OUTPUT.println(error == null ? written.offset() : error));
            }
            producer.flush();
            producer.metrics().forEach((name, metric) -> {
                if (name.group().equals("producer-metrics") && name.name().equals("record-retry-total")) {
                    System.err.println("records sent again: " + ((Double) metric.metricValue()).longValue());
                }
            });
        }
    }

    static void read(Map<String, Object> settings, TopicPartition partition, int count) {
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(partition));
            consumer.seekToBeginning(List.of(partition));
            while (consumer.position(partition) < count) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    OUTPUT.println(record.offset() + " " + Objects.toString(record.key(), "") + " " + record.value());
                }
            }
        }
    }
}
