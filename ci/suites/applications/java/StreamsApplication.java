import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.state.Stores;

/** Four stateful topologies with the default settings of Kafka Streams. Arguments: BROKERS STATE_DIRECTORY. */
public class StreamsApplication {
    private static final Duration WINDOW = Duration.ofSeconds(10);
    private static final Duration HISTORY = Duration.ofDays(1);

    public static void main(String[] arguments) {
        var settings = new Properties();
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, "shop");
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, arguments[0]);
        settings.put(StreamsConfig.STATE_DIR_CONFIG, arguments[1]);
        settings.put(StreamsConfig.DEFAULT_KEY_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);
        settings.put(StreamsConfig.DEFAULT_VALUE_SERDE_CLASS_CONFIG, Serdes.StringSerde.class);

        var builder = new StreamsBuilder();
        countWords(builder);
        countClicksPerWindow(builder);
        joinOrdersWithCustomers(builder);
        joinPaymentsWithPastRates(builder);

        var streams = new KafkaStreams(builder.build(), settings);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    private static void countWords(StreamsBuilder builder) {
        builder.<String, String>stream("lines")
                .flatMapValues(line -> List.of(line.split(" ")))
                .groupBy((key, word) -> word)
                .count(Materialized.as("words"))
                .toStream()
                .mapValues(count -> count.toString())
                .to("word-counts");
    }

    private static void countClicksPerWindow(StreamsBuilder builder) {
        builder.<String, String>stream("clicks")
                .groupByKey()
                .windowedBy(TimeWindows.ofSizeAndGrace(WINDOW, HISTORY))
                .count()
                .toStream()
                .map((page, count) -> KeyValue.pair(page.key() + "@" + page.window().start(), count.toString()))
                .to("click-counts");
    }

    /** A foreign-key join: the value of an order is the key of a customer, whose value is an address. */
    private static void joinOrdersWithCustomers(StreamsBuilder builder) {
        KTable<String, String> orders = builder.table("orders");
        KTable<String, String> customers = builder.table("customers");

        orders.join(customers, customer -> customer, (customer, address) -> address)
                .toStream()
                .to("order-addresses");
    }

    /** A versioned store: a payment gets the rate that its currency had at the payment's timestamp. */
    private static void joinPaymentsWithPastRates(StreamsBuilder builder) {
        var store = Stores.persistentVersionedKeyValueStore("rates", HISTORY);
        KTable<String, String> rates = builder.table("rates", Materialized.as(store));
        rates.toStream().to("current-rates");

        builder.<String, String>stream("payments")
                .join(rates, (payment, rate) -> KeyValue.pair(payment, rate))
                .map((currency, paymentAndRate) -> paymentAndRate)
                .to("payment-rates");
    }
}
