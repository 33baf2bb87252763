import java.io.IOException;
import java.time.Duration;
import java.util.*;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * The Java client as a member of a group: Member.java member BOOTSTRAP TOPIC GROUP PROTOCOL.
 *
 * src/bin/interop/mixed_group/history.rs describes the output. The program ends with its input.
 */
public record Member(Consumer<String, String> consumer) implements ConsumerRebalanceListener {
    public static void main(String[] arguments) throws IOException {
        var settings = new HashMap<String, Object>(Map.of(
            "bootstrap.servers", arguments[1], "group.id", arguments[3], "auto.offset.reset", "earliest", "enable.auto.commit", false));
        if (arguments[4].equals("consumer")) {
            settings.put("group.protocol", "consumer");
        } else {
            var assignor = arguments[4].equals("range") ? RangeAssignor.class : CooperativeStickyAssignor.class;
            settings.putAll(Map.of(
                "partition.assignment.strategy", assignor.getName(), "session.timeout.ms", 10000, "heartbeat.interval.ms", 500));
        }
        var member = new Member(new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer()));
        var reading = new Thread(() -> member.read(arguments[2]));
        reading.setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        reading.start();
        System.in.readAllBytes();
        System.exit(0);
    }

    void read(String topic) {
        consumer.subscribe(List.of(topic), this);
        while (true) {
            var records = consumer.poll(Duration.ofSeconds(1));
            records.forEach(record -> System.out.println("consumed " + record.partition() + " " + record.offset() + " " + record.value()));
            int before = generation();
            try {
                consumer.commitSync(records.nextOffsets());
                records.nextOffsets().forEach((partition, next) ->
                    System.out.println("committed " + before + " " + generation() + " " + partition.partition() + " " + next.offset()));
            } catch (KafkaException error) {
                System.err.println("not committed: " + error);
            }
        }
    }

    int generation() {
        return consumer.groupMetadata().generationId();
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        System.out.println("assigned " + generation() + numbers(partitions));
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        System.out.println("revoked" + numbers(partitions));
    }

    static String numbers(Collection<TopicPartition> partitions) {
        return partitions.stream().map(partition -> " " + partition.partition()).collect(Collectors.joining());
    }
}
