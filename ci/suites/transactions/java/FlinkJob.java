import java.nio.charset.StandardCharsets;
import java.util.Scanner;
import org.apache.flink.api.common.JobExecutionResult;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SerializationSchema;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/**
 * For each value in the topic `events`, writes a record to `copies` with this value as its key and NAME as its value.
 * Arguments: BROKERS NAMING_STRATEGY CHECKPOINT_DIRECTORY NAME [CHECKPOINT_TO_RESTORE].
 *
 * <p>A line on stdin stops the job with a savepoint in that directory. The program then prints the savepoint's path.
 */
public class FlinkJob {
    public static void main(String[] arguments) throws Exception {
        var brokers = arguments[0];

        var settings = new Configuration();
        settings.setString("parallelism.default", "2");
        settings.setString("execution.checkpointing.interval", "1 s");
        settings.setString("execution.checkpointing.dir", "file://" + arguments[2]);
        // A restart would hide an error from the test.
        settings.setString("restart-strategy.type", "none");
        if (arguments.length > 4) {
            settings.setString("execution.state-recovery.path", "file://" + arguments[4]);
        }

        var source = KafkaSource.<String>builder()
                .setBootstrapServers(brokers)
                .setTopics("events")
                .setValueOnlyDeserializer(new SimpleStringSchema())
                .build();

        var environment = StreamExecutionEnvironment.getExecutionEnvironment(settings);
        environment
                .fromSource(source, WatermarkStrategy.noWatermarks(), "events")
                .sinkTo(sink(brokers, TransactionNamingStrategy.valueOf(arguments[1]), arguments[3]));
        var job = environment.executeAsync();
        job.getJobExecutionResult().exceptionally(FlinkJob::exitAfterFailure);

        var directory = new Scanner(System.in).nextLine();
        var savepoint = job.stopWithSavepoint(false, "file://" + directory, SavepointFormatType.CANONICAL).get();
        System.out.println(savepoint.replaceFirst("^file:", ""));
    }

    private static JobExecutionResult exitAfterFailure(Throwable error) {
        error.printStackTrace();
        System.exit(1);
        return null;
    }

    private static KafkaSink<String> sink(String brokers, TransactionNamingStrategy naming, String name) {
        var serializer = KafkaRecordSerializationSchema.<String>builder()
                .setTopic("copies")
                .setKeySerializationSchema(new SimpleStringSchema())
                .setValueSerializationSchema(new Constant(name))
                .build();

        return KafkaSink.<String>builder()
                .setBootstrapServers(brokers)
                .setRecordSerializer(serializer)
                .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
                .setTransactionalIdPrefix("flink")
                .setTransactionNamingStrategy(naming)
                .build();
    }

    /** Flink cannot infer the type of a lambda expression here. */
    private record Constant(String text) implements SerializationSchema<String> {
        @Override
        public byte[] serialize(String event) {
            return text.getBytes(StandardCharsets.UTF_8);
        }
    }
}
