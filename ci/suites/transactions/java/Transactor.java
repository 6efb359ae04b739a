import java.util.Map;
import java.util.Scanner;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Makes the call that each line of stdin names, and then prints the line. Arguments: BROKERS TRANSACTIONAL_ID. */
public class Transactor {
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "transactional.id", arguments[1]);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());

        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var line = input.nextLine();
            var words = line.split(" ");
            switch (words[0]) {
                case "init" -> producer.initTransactions();
                case "begin" -> producer.beginTransaction();
                case "send" -> producer.send(new ProducerRecord<>(words[1], words[2])).get();
                case "commit" -> producer.commitTransaction();
                case "abort" -> producer.abortTransaction();
                default -> throw new IllegalArgumentException(line);
            }
            System.out.println(line);
        }
    }
}
