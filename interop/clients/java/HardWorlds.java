import java.io.*;
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.*;

/** Java's programs for `hard-worlds`. src/bin/interop/hard_worlds/programs/mod.rs describes the arguments, the input and the output. */
public class HardWorlds {
    static final Properties producerSettings = new Properties(), consumerSettings = new Properties();
    static final BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    static final AtomicLong stallMs = new AtomicLong();
    static volatile boolean isClosing;
    static String topic;
    static byte[] filler;

    public static void main(String[] arguments) throws Exception {
        topic = arguments[1];
        filler = Files.readAllBytes(Path.of(arguments[2]));
        for (String argument : Arrays.asList(arguments).subList(3, arguments.length)) {
            String[] setting = argument.substring(argument.indexOf('.') + 1).split("=", 2);
            (argument.startsWith("producer.") ? producerSettings : consumerSettings).put(setting[0], setting[1]);
        }
        switch (arguments[0]) {
            case "produce" -> produce();
            case "transact" -> transact();
            default -> member(arguments[0].equals("copy"));
        }
        System.out.println("closed");
        System.exit(0);
    }

    static Producer<byte[], byte[]> producer() {
        var producer = new KafkaProducer<>(producerSettings, new ByteArraySerializer(), new ByteArraySerializer());
        while (producerSettings.containsKey("transactional.id")) {
            try {
                producer.initTransactions();
                break;
            } catch (TimeoutException again) {
                System.err.println(again);
            }
        }
        return producer;
    }

    record Burst(int first, int count, int size, int stride, int keys, long timestamp) {
        Burst(String[] words) {
            this(Integer.parseInt(words[1]), Integer.parseInt(words[2]), Integer.parseInt(words[3]), Integer.parseInt(words[4]),
                Integer.parseInt(words[5]), Long.parseLong(words[6]));
        }

        ProducerRecord<byte[], byte[]> record(int number) {
            int start = (int) ((long) number * stride % (filler.length - size));
            byte[] value = Arrays.copyOfRange(filler, start, start + size), text = Integer.toString(number).getBytes();
            System.arraycopy(text, 0, value, 0, text.length);
            value[text.length] = ' ';
            byte[] key = keys == 0 ? null : Integer.toString(number % keys).getBytes();
            return new ProducerRecord<>(topic, null, timestamp == 0 ? null : timestamp, key, value);
        }
    }

    static void report(String result, int first, int count, Object reason) {
        System.out.println(result + " " + first + " " + count + " " + String.valueOf(reason).replace('\n', ' '));
    }

    static void produce() throws IOException {
        try (var producer = producer()) {
            System.out.println("ready");
            for (String line; (line = input.readLine()) != null; ) {
                var burst = new Burst(line.split(" "));
                for (int i = 0; i < burst.count; i++) {
                    int number = burst.first + i;
                    try {
                        producer.send(burst.record(number), (ignored, error) -> report(error == null ? "ok" : "failed", number, 1, error));
                    } catch (KafkaException error) {
                        report("refused", number, 1, error);
                    }
                }
            }
        }
    }

    static void transact() throws IOException {
        var producer = producer();
        System.out.println("ready");
        for (String line; (line = input.readLine()) != null; ) {
            var burst = new Burst(line.split(" "));
            RuntimeException failure = null;
            try {
                producer.beginTransaction();
                for (int i = 0; i < burst.count; i++) {
                    producer.send(burst.record(burst.first + i));
                }
            } catch (KafkaException | IllegalStateException error) {
                failure = error;
            }
            boolean commits = "commit".equals(input.readLine());
            if (commits && failure == null && (failure = commit(producer)) == null) {
                report("ok", burst.first, burst.count, "");
                continue;
            }
            try {
                producer.flush();
                producer.abortTransaction();
                report(commits ? "refused" : "aborted", burst.first, burst.count, failure);
            } catch (KafkaException | IllegalStateException fatal) {
                report(commits ? "failed" : "aborted", burst.first, burst.count, fatal);
                System.out.println("restarted " + fatal);
                producer.close(Duration.ZERO);
                producer = producer();
            }
        }
        producer.close();
    }

    /** Returns the error, or null. */
    static RuntimeException commit(Producer<?, ?> producer) {
        while (true) {
            try {
                producer.commitTransaction();
                return null;
            } catch (TimeoutException again) {
                System.err.println(again);
            } catch (KafkaException | IllegalStateException error) {
                return error;
            }
        }
    }

    static void member(boolean copies) throws InterruptedException {
        new Thread(() -> {
            input.lines().forEach(line -> stallMs.set(Long.parseLong(line.split(" ")[1])));
            isClosing = true;
        }).start();
        while (!isClosing) {
            var producer = copies ? producer() : null;
            try (var consumer = new KafkaConsumer<>(consumerSettings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                consumer.subscribe(List.of(topic));
                System.out.println("ready");
                while (!isClosing) {
                    var records = consumer.poll(Duration.ofMillis(500));
                    if (records.isEmpty()) {
                        continue;
                    }
                    Thread.sleep(stallMs.getAndSet(0));
                    if (copies) {
                        copy(records, consumer, producer);
                    } else {
                        handle(records, consumer);
                    }
                }
            } catch (KafkaException | IllegalStateException fatal) {
                System.out.println("restarted " + fatal);
            }
            if (copies) {
                producer.close(Duration.ZERO);
            }
        }
    }

    static void handle(ConsumerRecords<byte[], byte[]> records, Consumer<byte[], byte[]> consumer) {
        records.forEach(each -> System.out.println("record " + each.partition() + " " + new String(each.value(), 0, 10).split(" ")[0]));
        try {
            if ("false".equals(consumerSettings.get("enable.auto.commit"))) {
                consumer.commitSync();
            }
        } catch (KafkaException error) {
            System.err.println("not committed: " + error);
        }
    }

    static void copy(ConsumerRecords<byte[], byte[]> records, Consumer<byte[], byte[]> consumer, Producer<byte[], byte[]> producer) {
        RuntimeException failure;
        try {
            producer.beginTransaction();
            records.forEach(each -> producer.send(new ProducerRecord<>(topic + "-copy", each.partition(), null, each.value())));
            producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
            failure = commit(producer);
        } catch (KafkaException error) {
            failure = error;
        }
        if (failure != null) {
            System.err.println("not committed: " + failure);
            producer.abortTransaction();
            records.partitions().forEach(partition -> consumer.seek(partition, records.records(partition).get(0).offset()));
        }
    }
}
