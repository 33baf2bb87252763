import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs Kafka's tools and transactional producers in one process: KafkaTools.java BOOTSTRAP.
 *
 * A line of input is "commit ID", "abort ID" or "open ID" for a transaction with one record in the topic t, or a class in
 * org.apache.kafka.tools with its arguments. The line "done" follows its output.
 */
public class KafkaTools {
    public static void main(String[] arguments) throws Exception {
        org.apache.kafka.common.utils.internals.Exit.setExitProcedure((status, message) -> {
            if (status != 0) {
                System.exit(status);
            }
        });
        for (var lines = new Scanner(System.in); lines.hasNextLine(); System.out.println("\ndone")) {
            var words = lines.nextLine().split(" ");
            if (Set.of("commit", "abort", "open").contains(words[0])) {
                write(arguments[0], words[1], words[0]);
            } else {
                var main = Class.forName("org.apache.kafka.tools." + words[0]).getMethod("main", String[].class);
                main.invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
            }
        }
    }

    static void write(String bootstrap, String id, String end) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "transactional.id", id, "transaction.timeout.ms", 900000);
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        producer.beginTransaction();
        // The old timestamp makes find-hanging look at an open transaction.
        producer.send(new ProducerRecord<>("t", 0, System.currentTimeMillis() - 3600000, null, id)).get();
        if (end.equals("commit")) {
            producer.commitTransaction();
        } else if (end.equals("abort")) {
            producer.abortTransaction();
        }
    }
}
