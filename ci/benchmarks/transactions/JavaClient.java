import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** A client as __main__.py describes it. With Apache Kafka, it uses the transaction protocol of KIP-890. */
class JavaClient {
    static final byte[] VALUE = new byte[1024];
    static final double WARM_UP_SECONDS = 1;
    static final Duration PATIENCE = Duration.ofSeconds(60);

    final String brokers;
    final List<TopicPartition> partitions;
    final Producer<byte[], byte[]> producer;
    final BlockingQueue<Long> arrivals = new LinkedBlockingQueue<>();

    JavaClient(String brokers, String topic, int partitionCount) {
        this.brokers = brokers;
        partitions = IntStream.range(0, partitionCount).mapToObj(number -> new TopicPartition(topic, number)).toList();

        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "transactional.id", topic);
        producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        producer.initTransactions();
    }

    public static void main(String[] arguments) throws Exception {
        var client = new JavaClient(arguments[0], arguments[1], Integer.parseInt(arguments[2]));
        double seconds = Double.parseDouble(arguments[3]);

        repeat(WARM_UP_SECONDS, Executors.callable(client::transact));
        long began = System.nanoTime();
        int count = repeat(seconds, Executors.callable(client::transact)).size();
        double rate = count * 1e9 / (System.nanoTime() - began);

        client.startReader();
        repeat(WARM_UP_SECONDS, client::visibleMs);
        System.out.printf("{\"rate\": %s, \"visible_ms\": %s}%n", rate, repeat(seconds, client::visibleMs));
    }

    static <T> List<T> repeat(double seconds, Callable<T> action) throws Exception {
        var results = new ArrayList<T>();
        long began = System.nanoTime();
        while (results.size() < 2 || System.nanoTime() - began < seconds * 1e9) results.add(action.call());
        return results;
    }

    void write() {
        producer.beginTransaction();
        for (var partition : partitions) {
            producer.send(new ProducerRecord<>(partition.topic(), partition.partition(), null, VALUE));
        }
    }

    void transact() {
        write();
        producer.commitTransaction();
    }

    /** Begins at the end of the uncommitted records: Kafka may not yet have marked the last transaction. */
    void startReader() {
        var reader = consumer("read_committed");
        reader.assign(partitions);
        try (var probe = consumer("read_uncommitted")) {
            probe.endOffsets(partitions).forEach(reader::seek);
        }

        var thread = new Thread(() -> {
            while (true) reader.poll(PATIENCE).forEach(record -> arrivals.add(System.nanoTime()));
        });
        thread.setDaemon(true);
        thread.start();
    }

    KafkaConsumer<byte[], byte[]> consumer(String isolationLevel) {
        Map<String, Object> settings = Map.of("bootstrap.servers", brokers, "isolation.level", isolationLevel);
        return new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    double visibleMs() throws InterruptedException {
        write();
        producer.flush();
        long called = System.nanoTime();
        producer.commitTransaction();

        Long arrived = null;
        for (int count = 0; count < partitions.size(); count++) {
            arrived = arrivals.poll(PATIENCE.toSeconds(), TimeUnit.SECONDS);
            if (arrived == null) throw new IllegalStateException("a committed record has not arrived");
        }
        return (arrived - called) / 1e6;
    }
}
