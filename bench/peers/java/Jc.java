import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.*;

public class Jc {
    public static void main(String[] a) throws Exception {
        String topic = Jv.arg(a, "topic", "t");
        long want = Long.parseLong(Jv.arg(a, "records", "1000000"));
        Properties c = Jv.connection(a);
        c.put("auto.offset.reset", "earliest");
        c.put("enable.auto.commit", "false");
        c.put("key.deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer");
        c.put("value.deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer");
        String group = Jv.arg(a, "group", "");
        if (!group.isEmpty()) {
            c.put("group.id", group);
            c.put("enable.auto.commit", "true");
        }
        String fetchBytes = Jv.arg(a, "fetch-bytes", "");
        if (!fetchBytes.isEmpty())
            c.putAll(Map.of("fetch.max.bytes", fetchBytes, "max.partition.fetch.bytes", fetchBytes, "receive.buffer.bytes", -1));
        long t0 = System.nanoTime();
        KafkaConsumer<byte[], byte[]> k = new KafkaConsumer<>(c);
        long n = 0, bytes = 0;
        if (group.isEmpty()) {
            List<TopicPartition> l = new ArrayList<>();
            for (int p = Integer.parseInt(Jv.arg(a, "partitions", "6")); p > 0; p--) l.add(new TopicPartition(topic, p - 1));
            k.assign(l);
            k.seekToBeginning(l);
        } else {
            k.subscribe(List.of(topic));
        }
        while (n < want)
            for (ConsumerRecord<byte[], byte[]> r : k.poll(Duration.ofMillis(100))) {
                n++;
                bytes += r.value().length;
            }
        double w = (System.nanoTime() - t0) / 1e9, cpu = ProcessHandle.current().info().totalCpuDuration().get().toNanos() / 1e9;
        System.out.printf("{\"client\":\"java\",\"consumed\":%d,\"bytes\":%d,\"rec_per_s\":%.0f,\"cpu_us_per_rec\":%.3f}%n",
            n, bytes, n / w, cpu * 1e6 / n);
    }
}
