import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts the image with each of the three Kafka containers of Testcontainers for Java. */
@SuppressWarnings("deprecation")
public class Main {
    public static void main(String[] arguments) throws Exception {
        var image = DockerImageName.parse(arguments[0]);
        var asConfluent = image.asCompatibleSubstituteFor("confluentinc/cp-kafka");
        var asConfluent8 = DockerImageName.parse(arguments[1]).asCompatibleSubstituteFor("confluentinc/cp-kafka");

        var apache = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"));
        produceAndConsume("Apache", apache, apache::getBootstrapServers);
        var confluent = new ConfluentKafkaContainer(asConfluent);
        produceAndConsume("Confluent", confluent, confluent::getBootstrapServers);
        var zooKeeper = new org.testcontainers.containers.KafkaContainer(asConfluent);
        produceAndConsume("the deprecated class with ZooKeeper", zooKeeper, zooKeeper::getBootstrapServers);
        var kraft = new org.testcontainers.containers.KafkaContainer(asConfluent8).withKraft();
        produceAndConsume("the deprecated class with KRaft", kraft, kraft::getBootstrapServers);
    }

    static void produceAndConsume(String mode, GenericContainer<?> container, Supplier<String> bootstrap) throws Exception {
        try (container) {
            container.start();
            Map<String, Object> settings =
                    Map.of("bootstrap.servers", bootstrap.get(), "group.id", "billing", "auto.offset.reset", "earliest");
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
                producer.send(new ProducerRecord<>("orders", mode)).get();
            }
            try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                consumer.subscribe(List.of("orders"));
                var records = consumer.poll(Duration.ofSeconds(30));
                if (records.count() != 1 || !records.iterator().next().value().equals(mode)) {
                    throw new AssertionError(mode + ": the record has not arrived");
                }
                consumer.commitSync();
            }
        }
        System.out.println(mode + ": passed");
    }
}
