import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** A worker of the money pipeline with Java's consumer and producer. ../bank.py describes its task and its arguments. */
public class PlainTeller {
    public static void main(String[] arguments) throws InterruptedException {
        while (true) {
            try (var producer = producer(arguments[0], arguments[1]); var consumer = consumer(arguments)) {
                producer.initTransactions();
                consumer.subscribe(List.of("transfers"));
                while (true) transact(producer, consumer, arguments[1]);
            } catch (KafkaException | IllegalStateException error) {
                System.err.println("starting again after: " + error);
            }
        }
    }

    /** Books the records of one poll. The consumer does not give up a partition before the next one. */
    private static void transact(Producer<String, String> producer, Consumer<String, String> consumer, String name)
        throws InterruptedException {
        var transfers = consumer.poll(Duration.ofMillis(500));
        if (transfers.isEmpty()) return;

        producer.beginTransaction();
        try {
            for (var transfer : transfers) {
                var id = transfer.key();
                var fields = transfer.value().split(" ");
                producer.send(new ProducerRecord<>("entries", fields[0], id + " -" + fields[2]));
                producer.send(new ProducerRecord<>("entries", fields[1], id + " " + fields[2]));
                producer.send(new ProducerRecord<>("receipts", id, name));
            }
            // Faults should find the transaction open.
            Thread.sleep(500);
            producer.sendOffsetsToTransaction(transfers.nextOffsets(), consumer.groupMetadata());
            producer.commitTransaction();
        } catch (CommitFailedException error) {
            System.err.println("aborting after: " + error);
            producer.abortTransaction();
            for (TopicPartition partition : transfers.partitions()) {
                consumer.seek(partition, transfers.records(partition).get(0).offset());
            }
        }
    }

    private static Producer<String, String> producer(String brokers, String name) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", brokers, "transactional.id", name, "transaction.timeout.ms", 5000,
            "request.timeout.ms", 3000, "socket.connection.setup.timeout.ms", 3000);
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    private static Consumer<String, String> consumer(String[] arguments) {
        Map<String, Object> settings = new HashMap<>(Map.of(
            "bootstrap.servers", arguments[0], "group.id", "bank", "auto.offset.reset", "earliest",
            "enable.auto.commit", false, "isolation.level", "read_committed",
            "socket.connection.setup.timeout.ms", 3000));
        if (arguments.length > 3) {
            settings.put("group.protocol", arguments[3]);
        } else {
            settings.putAll(Map.of("session.timeout.ms", 6000, "heartbeat.interval.ms", 1000));
        }
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }
}
