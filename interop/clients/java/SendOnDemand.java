import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Java's producer for hard_links.py, which describes the arguments, the input and the output. */
public class SendOnDemand {
    public static void main(String[] args) throws Exception {
        Properties settings = new Properties();
        for (int i = 1; i < args.length; i++) {
            String[] setting = args[i].split("=", 2);
            settings.put(setting[0], setting[1]);
        }
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            int number = 0;
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                String[] words = line.split(" ");
                List<Future<?>> deliveries = new ArrayList<>();
                for (int i = Integer.parseInt(words[0]); i > 0; i--) {
                    String text = Integer.toString(number++);
                    String value = text + " ".repeat(Integer.parseInt(words[1]) - text.length());
                    deliveries.add(producer.send(new ProducerRecord<>(args[0], value)));
                }
                int acknowledged = 0;
                for (Future<?> delivery : deliveries) {
                    try {
                        delivery.get();
                        acknowledged++;
                    } catch (ExecutionException failed) {
                        // The script counts it as failed.
                    }
                }
                System.out.println(acknowledged);
            }
        }
    }
}
