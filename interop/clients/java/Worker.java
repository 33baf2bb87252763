import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * The Java client as a member of a share group: Worker.java worker BOOTSTRAP TOPIC GROUP.
 *
 * interop/src/bin/interop/share_group/history.rs describes the input and the output.
 * The program ends with its input.
 */
public class Worker {
    static volatile boolean mustHold;

    public static void main(String[] arguments) {
        var input = new Thread(() -> {
            new Scanner(System.in).forEachRemaining(word -> mustHold = true);
            System.exit(0);
        });
        input.setDaemon(true);
        input.start();
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", arguments[1], "group.id", arguments[3], "share.acknowledgement.mode", "explicit");
        var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(arguments[2]));
        while (true) {
            var records = consumer.poll(Duration.ofSeconds(1));
            if (mustHold && !records.isEmpty()) {
                records.forEach(record -> print("hold", record));
                new java.util.concurrent.Semaphore(0).acquireUninterruptibly();
            }
            for (var record : records) {
                print(decide(record).toString(), record);
                consumer.acknowledge(record, decide(record));
            }
            consumer.commitSync().forEach((partition, error) -> {
                for (var record : records.records(partition.topicPartition())) {
                    if (error.isEmpty() && decide(record) != AcknowledgeType.RELEASE) {
                        print("confirmed", record);
                    }
                }
            });
        }
    }

    static AcknowledgeType decide(ConsumerRecord<String, String> record) {
        if (record.offset() % 10 == 3 && record.deliveryCount().get() == 1) {
            return AcknowledgeType.RELEASE;
        }
        return record.offset() % 10 == 7 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT;
    }

    static void print(String event, ConsumerRecord<String, String> record) {
        System.out.println(event + " " + record.partition() + " " + record.offset() + " " + record.value());
    }
}
