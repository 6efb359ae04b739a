import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.processor.StateRestoreListener;
import org.apache.kafka.streams.state.Stores;

/** Sums the deposits of each account. The value `close` deletes the account. Arguments: BROKERS STATE_DIRECTORY. */
public class Balances {
    public static void main(String[] arguments) {
        var settings = new Properties();
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, "bank");
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, arguments[0]);
        settings.put(StreamsConfig.STATE_DIR_CONFIG, arguments[1]);
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        // A new instance need not wait for the session of the old one to expire.
        settings.put(StreamsConfig.mainConsumerPrefix("group.instance.id"), "only");
        // Restoring takes many requests.
        settings.put(StreamsConfig.restoreConsumerPrefix("max.partition.fetch.bytes"), 1024);

        // Without a cache, each update reaches the changelog.
        var store = Materialized.<String, String>as(Stores.persistentKeyValueStore("balances"))
                .withCachingDisabled()
                .withLoggingEnabled(Map.of("max.compaction.lag.ms", "1"));
        var builder = new StreamsBuilder();
        builder.<String, String>stream("deposits").groupByKey().aggregate(() -> "0", Balances::add, store);

        var streams = new KafkaStreams(builder.build(), settings);
        streams.setGlobalStateRestoreListener(new PausingListener());
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    private static String add(String account, String deposit, String balance) {
        return deposit.equals("close") ? null : Long.toString(Long.parseLong(balance) + Long.parseLong(deposit));
    }

    /** Prints the number of records in each restored batch, and then waits for a line or the end of stdin. */
    private static class PausingListener implements StateRestoreListener {
        private final Scanner input = new Scanner(System.in);

        @Override
        public void onBatchRestored(TopicPartition partition, String store, long endOffset, long records) {
            System.out.println(records);
            if (input.hasNextLine()) {
                input.nextLine();
            }
        }

        @Override
        public void onRestoreStart(TopicPartition partition, String store, long startOffset, long endOffset) {}

        @Override
        public void onRestoreEnd(TopicPartition partition, String store, long records) {}
    }
}
