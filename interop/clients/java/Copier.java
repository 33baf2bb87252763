import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** The Java client in the example exactly-once, whose main.rs describes the arguments and the output. The program ends with its input. */
public class Copier {
    public static void main(String[] arguments) {
        new Thread(() -> {
            new Scanner(System.in).hasNext();
            System.exit(0);
        }).start();
        try {
            var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", arguments[1], "isolation.level", "read_committed",
                "auto.offset.reset", "earliest", "enable.auto.commit", false, "session.timeout.ms", 10000, "heartbeat.interval.ms", 500,
                "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class));
            if (arguments[0].equals("read")) {
                read(new KafkaConsumer<>(settings), arguments[2]);
            } else {
                settings.put("group.id", arguments[3]);
                copy(new KafkaConsumer<>(settings), arguments[1], arguments[2], arguments[4]);
            }
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    static void read(Consumer<String, String> consumer, String topic) {
        consumer.assign(consumer.partitionsFor(topic).stream().map(each -> new TopicPartition(topic, each.partition())).toList());
        while (true) {
            consumer.poll(Duration.ofSeconds(1)).forEach(each -> System.out.println(each.partition() + " " + each.key() + " " + each.value()));
        }
    }

    static void copy(Consumer<String, String> consumer, String bootstrap, String input, String output) throws InterruptedException {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "transactional.id", "Java", "transaction.timeout.ms", 20000);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        consumer.subscribe(List.of(input));
        while (true) {
            var records = consumer.poll(Duration.ofSeconds(1));
            if (records.isEmpty()) {
                continue;
            }
            producer.beginTransaction();
            records.forEach(each -> producer.send(new ProducerRecord<>(output, each.partition(), "Java", each.value())));
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
            Thread.sleep(300);
            producer.commitTransaction();
        }
    }
}
