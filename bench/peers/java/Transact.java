import com.sun.management.OperatingSystemMXBean;
import java.lang.management.ManagementFactory;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** BOOTSTRAP TOPIC SECONDS: like programs/src/bin/transact.rs. */
public class Transact {
    public static void main(String[] args) {
        // With this batch.size, one batch holds a partition's records of a transaction, as in the other clients.
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "transactional.id", args[1], "batch.size", 32768);
        var system = (OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean();
        var lines = new StringBuilder();
        var value = new byte[100];
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.initTransactions();
            long started = System.nanoTime();
            while (System.nanoTime() - started < Long.parseLong(args[2]) * 1e9) {
                producer.beginTransaction();
                for (int i = 0; i < 1000; i++) {
                    producer.send(new ProducerRecord<>(args[1], i % 6, null, value));
                }
                double queued = (System.nanoTime() - started) / 1e9;
                producer.commitTransaction();
                lines.append(queued + " " + (System.nanoTime() - started) / 1e9 + " " + system.getProcessCpuTime() / 1e9 + "\n");
            }
        }
        System.out.print(lines);
    }
}
