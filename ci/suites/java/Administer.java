import java.util.*;
import java.util.concurrent.Callable;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringSerializer;

/** Uses Java's Admin client on the new topic `arguments[1]`, and prints what the client finds. */
class Administer {
    public static void main(String[] arguments) throws Exception {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[0]));
        var topic = arguments[1];
        var topics = List.of(topic);
        var partition = new TopicPartition(topic, 0);
        var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
        try (var admin = Admin.create(settings); var producer = producer(settings)) {
            show("nodes", admin.describeCluster().nodes().get().size());
            var created = new NewTopic(topic, 2, (short) 3).configs(Map.of("retention.ms", "3600000"));
            admin.createTopics(List.of(created)).all().get();
            show("listed", admin.listTopics().names().get().contains(topic));
            refused("created again", () -> admin.createTopics(List.of(created)).all().get());
            admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(5))).all().get();
            var partitions = admin.describeTopics(topics).allTopicNames().get().get(topic).partitions();
            show("partitions", partitions.size());
            show("replicas", partitions.get(4).replicas().size());

            admin.incrementalAlterConfigs(Map.of(resource, set("retention.bytes", "1000000"))).all().get();
            var config = admin.describeConfigs(List.of(resource)).all().get().get(resource);
            for (var name : List.of("retention.ms", "retention.bytes")) show(name, config.get(name).value());
            var unknown = Map.of(resource, set("cleanup.policy", "merge"));
            refused("merge", () -> admin.incrementalAlterConfigs(unknown).all().get());

            for (long time = 0; time < 10_000; time += 1000) {
                producer.send(new ProducerRecord<>(topic, 0, time, "key", "value")).get();
            }
            admin.deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(3))).all().get();
            for (var at : List.of(OffsetSpec.earliest(), OffsetSpec.forTimestamp(6500), OffsetSpec.latest())) {
                show("offset", admin.listOffsets(Map.of(partition, at)).all().get().get(partition).offset());
            }
            int leader = partitions.get(0).leader().id();
            for (var directory : admin.describeLogDirs(List.of(leader)).allDescriptions().get().get(leader).values()) {
                show("has bytes", directory.replicaInfos().get(partition).size() > 0);
            }

            admin.deleteTopics(topics).all().get();
            refused("deleted", () -> admin.describeTopics(topics).allTopicNames().get());
        }
    }

    static KafkaProducer<String, String> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    static Collection<AlterConfigOp> set(String name, String value) {
        return List.of(new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET));
    }

    static void show(String what, Object found) {
        System.out.println(what + ": " + found);
    }

    static void refused(String what, Callable<?> call) {
        try {
            show(what, call.call());
        } catch (Exception error) {
            show(what, Objects.requireNonNullElse(error.getCause(), error).getClass().getSimpleName());
        }
    }
}
