import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;

class OrdersTest {
    @Test
    void writesAnOrder() throws Exception {
        try (var broker = new GenericContainer<>("seedlog")) {
            broker.withCommand("dev", "--insecure", "--topic", "orders:6")
                    .withExposedPorts(8400)
                    .waitingFor(Wait.forLogMessage("seedlog is ready\\n", 1))
                    .start();
            var address = broker.getHost() + ":" + broker.getMappedPort(8400);
            assertEquals(0, broker.execInContainer("/seedlog", "dev", "advertise", address).getExitCode());

            Map<String, Object> settings = Map.of("bootstrap.servers", address);
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                assertEquals(0, producer.send(new ProducerRecord<>("orders", "paid")).get().offset());
            }
        }
    }
}
