import java.time.Duration;
import java.util.*;
import java.util.concurrent.Semaphore;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.*;

/** A service on the Java client for `milena check`. interop/check.py describes its arguments and its ledger. */
public class Service {
    static volatile boolean running = true;

    public static void main(String[] arguments) {
        var closed = new Semaphore(0);
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            running = false;
            closed.acquireUninterruptibly();
        }));
        try {
            bill(arguments);
        } finally {
            closed.release();
        }
    }

    static void bill(String[] arguments) {
        note("started");
        boolean commitsAfterWork = List.of(arguments).contains("commit=after-work");
        boolean isTransactional = List.of(arguments).contains("commit=transaction");
        var producerSettings = settings(arguments, "producer.");
        if (isTransactional) {
            producerSettings.put("transactional.id", "billing");
        }
        var consumerSettings = settings(arguments, "consumer.");
        consumerSettings.putAll(Map.of("group.id", "billing", "enable.auto.commit", !commitsAfterWork && !isTransactional));
        try (var consumer = new KafkaConsumer<>(consumerSettings, new StringDeserializer(), new StringDeserializer());
             var producer = new KafkaProducer<>(producerSettings, new StringSerializer(), new StringSerializer())) {
            if (isTransactional) {
                producer.initTransactions();
            }
            consumer.subscribe(List.of("orders"));
            while (running) {
                var orders = consumer.poll(Duration.ofSeconds(1));
                if (orders.isEmpty()) {
                    continue;
                }
                if (isTransactional) {
                    producer.beginTransaction();
                    note("began");
                }
                for (var order : orders) {
                    note("read " + order.key() + " " + order.partition() + " " + order.offset());
                    producer.send(new ProducerRecord<>("invoices", order.key(), order.value()), (placed, error) -> note(error == null
                        ? "acked " + order.key() + " " + placed.partition() + " " + placed.offset()
                        : "failed " + order.key() + " " + error));
                }
                if (isTransactional) {
                    producer.sendOffsetsToTransaction(orders.nextOffsets(), consumer.groupMetadata());
                    producer.commitTransaction();
                    note("committed");
                } else if (commitsAfterWork) {
                    producer.flush();
                    try {
                        consumer.commitSync();
                    } catch (CommitFailedException | RebalanceInProgressException error) {
                        note("error " + error);
                    }
                }
            }
        }
        note("closed");
    }

    static Map<String, Object> settings(String[] arguments, String prefix) {
        var settings = new HashMap<String, Object>(Map.of("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS")));
        for (var argument : arguments) {
            if (argument.startsWith(prefix)) {
                var setting = argument.substring(prefix.length()).split("=", 2);
                settings.put(setting[0], setting[1]);
            }
        }
        return settings;
    }

    static void note(String text) {
        System.out.println(System.currentTimeMillis() + " " + text);
    }
}
