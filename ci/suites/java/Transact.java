import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

/** Ends transactions in each possible way, and prints what a member of a group then finds. */
class Transact {
    final String brokers;
    /** The name of the new topic, of the group, and the transactional id. */
    final String name;
    final TopicPartition partition;

    Transact(String brokers, String name) {
        this.brokers = brokers;
        this.name = name;
        this.partition = new TopicPartition(name, 0);
    }

    public static void main(String[] arguments) throws Exception {
        new Transact(arguments[0], arguments[1]).run();
    }

    void run() throws Exception {
        try (var admin = Admin.create(Map.of("bootstrap.servers", brokers));
                var member = consumer("read_committed");
                var first = producer();
                var second = producer()) {
            admin.createTopics(List.of(new NewTopic(name, 1, (short) 3))).all().get();
            member.subscribe(List.of(name));
            while (member.assignment().isEmpty()) member.poll(Duration.ofMillis(50));
            // Otherwise `committed` would take the answer to the request that this poll has left in flight.
            member.position(partition);

            first.initTransactions();
            write(first, "first", member, 1);
            first.commitTransaction();
            show("committed", member);

            write(first, "second", member, 2);
            first.abortTransaction();
            show("aborted", member);

            write(first, "third", member, 3);
            Administer.show("open", admin.describeTransactions(List.of(name)).description(name).get().state());
            var producers = admin.describeProducers(List.of(partition)).partitionResult(partition).get();
            Administer.show("open since offset", producers.activeProducers().get(0).currentTransactionStartOffset());

            second.initTransactions();
            commitRefused("replaced", first);
            write(second, "fourth", member, 4);
            second.commitTransaction();
            show("successor", member);

            write(second, "fifth", member, 5);
            admin.forceTerminateTransaction(name).result().get();
            commitRefused("terminated", second);
            show("at last", member);
        }
        try (var reader = consumer("read_uncommitted")) {
            reader.assign(List.of(partition));
            Administer.show("uncommitted", readAll(reader));
        }
    }

    /** Begins a transaction with a record and an offset of the member's group. */
    void write(Producer<String, String> producer, String value, Consumer<?, ?> member, long offset) throws Exception {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(name, value)).get();
        producer.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(offset)), member.groupMetadata());
    }

    void commitRefused(String what, Producer<?, ?> producer) {
        Administer.refused(what, () -> {
            producer.commitTransaction();
            return "committed";
        });
    }

    void show(String what, Consumer<String, String> member) {
        long offset = member.committed(Set.of(partition)).get(partition).offset();
        Administer.show(what, "records " + readAll(member) + ", offset " + offset);
    }

    /** Reads until the position is at the end, as the restore of Kafka Streams does. */
    List<String> readAll(Consumer<String, String> reader) {
        var values = new ArrayList<String>();
        long end = reader.endOffsets(List.of(partition)).get(partition);
        reader.seek(partition, 0);
        while (reader.position(partition) < end) {
            reader.poll(Duration.ofMillis(50)).forEach(record -> values.add(record.value()));
        }
        return values;
    }

    Producer<String, String> producer() {
        return Administer.producer(Map.of("bootstrap.servers", brokers, "transactional.id", name));
    }

    Consumer<String, String> consumer(String isolationLevel) {
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", brokers, "group.id", name, "isolation.level", isolationLevel,
            "enable.auto.commit", false);
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }
}
