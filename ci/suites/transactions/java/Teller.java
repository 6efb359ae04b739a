import java.io.FileReader;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** A worker of the money pipeline with Kafka Streams. ../bank.py describes its task and its arguments. */
public class Teller {
    public static void main(String[] arguments) throws IOException {
        var name = arguments[1];
        var builder = new StreamsBuilder();

        KStream<String, String> transfers = builder.stream("transfers");
        transfers.flatMap(Teller::entries).to("entries");
        transfers.mapValues(transfer -> name).to("receipts");

        var store = Materialized.<String, String>as(Stores.persistentKeyValueStore("balances"))
                .withLoggingEnabled(Map.of("max.compaction.lag.ms", "1"));
        builder.<String, String>stream("entries").groupByKey().aggregate(() -> "0", Teller::add, store);

        var streams = new KafkaStreams(builder.build(), settings(arguments[0], arguments[2]));
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    private static Properties settings(String brokers, String stateDirectory) throws IOException {
        var settings = new Properties();
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, "bank");
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, brokers);
        settings.put(StreamsConfig.STATE_DIR_CONFIG, stateDirectory);
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
        settings.put(StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 500);
        settings.put(StreamsConfig.REQUEST_TIMEOUT_MS_CONFIG, 3000);
        settings.put("socket.connection.setup.timeout.ms", 3000);
        settings.put(StreamsConfig.producerPrefix("transaction.timeout.ms"), 5000);
        settings.put(StreamsConfig.consumerPrefix("session.timeout.ms"), 6000);
        settings.put(StreamsConfig.consumerPrefix("heartbeat.interval.ms"), 1000);

        // The file has further settings, such as a login.
        var file = System.getProperty("settings");
        if (file != null) {
            try (var reader = new FileReader(file)) {
                settings.load(reader);
            }
        }
        return settings;
    }

    private static List<KeyValue<String, String>> entries(String id, String transfer) {
        var fields = transfer.split(" ");
        var debit = KeyValue.pair(fields[0], id + " -" + fields[2]);
        var credit = KeyValue.pair(fields[1], id + " " + fields[2]);
        return List.of(debit, credit);
    }

    private static String add(String account, String entry, String balance) {
        var amount = Long.parseLong(entry.split(" ")[1]);
        return Long.toString(Long.parseLong(balance) + amount);
    }
}
