import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.atomic.*;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.*;

public class Jv {
    static String arg(String[] a, String k, String d) {
        for (int i = 0; i < a.length - 1; i++)
            if (a[i].equals("--" + k))
                return a[i + 1];
        return d;
    }
    static Properties connection(String[] a) {
        Properties c = new Properties();
        c.put("bootstrap.servers", arg(a, "bootstrap", ""));
        String ca = arg(a, "ca", "");
        if (!ca.isEmpty())
            c.putAll(Map.of("security.protocol", "SSL", "ssl.truststore.type", "PEM", "ssl.truststore.location", ca));
        return c;
    }
    static void p(String name, long[] l, int n, String more) {
        long[] c = Arrays.copyOf(l, n);
        Arrays.sort(c);
        if (n == 0) {
            System.out.printf("{\"client\":\"%s\"%s}%n", name, more);
            return;
        }
        System.out.printf(
            "{\"client\":\"%s\",\"n\":%d,\"p50_ms\":%.2f,\"p99_ms\":%.2f,\"p999_ms\":%.2f,\"max_ms\":%.2f%s}%n", name,
            n, c[n / 2] / 1e3, c[(int) (n * 0.99)] / 1e3, c[(int) (n * 0.999)] / 1e3, c[n - 1] / 1e3, more);
    }
    public static void main(String[] a) throws Exception {
        int n = Integer.parseInt(arg(a, "records", "1000000")), size = Integer.parseInt(arg(a, "size", "100")),
            rate = Integer.parseInt(arg(a, "rate", "0")), parts = Integer.parseInt(arg(a, "partitions", "0"));
        long keys = Long.parseLong(arg(a, "keys", "0"));
        String topic = arg(a, "topic", "t");
        Set<Integer> sick = new HashSet<>();
        for (String s : arg(a, "sick", "").split(","))
            if (!s.isEmpty())
                sick.add(Integer.parseInt(s));
        Properties c = connection(a);
        // At full speed, the default of 16 KiB would limit the client. With many partitions, large batches would not fit the buffer.
        if (rate == 0 && parts == 0 && keys == 0 && !List.of(a).contains("--defaults"))
            c.put("batch.size", 256 << 10);
        String batchBytes = arg(a, "batch-bytes", "");
        if (!batchBytes.isEmpty())
            c.putAll(Map.of("batch.size", batchBytes, "max.request.size", 8 << 20, "buffer.memory", 128L << 20));
        String timeout = arg(a, "timeout", "");
        if (!timeout.isEmpty())
            for (String key : List.of("request.timeout.ms", "socket.connection.setup.timeout.ms", "socket.connection.setup.timeout.max.ms"))
                c.put(key, timeout);
        c.put("compression.type", arg(a, "codec", "none"));
        c.put("linger.ms", arg(a, "linger", "5"));
        c.put("key.serializer", "org.apache.kafka.common.serialization.ByteArraySerializer");
        c.put("value.serializer", "org.apache.kafka.common.serialization.ByteArraySerializer");
        long warmUp = Long.parseLong(arg(a, "warm-up", "0")) * 1_000_000_000L;
        String file = arg(a, "values", "");
        byte[] text = file.isEmpty() ? new byte[size] : Files.readAllBytes(Path.of(file));
        byte[][] values = new byte[text.length / size][];
        Arrays.setAll(values, i -> Arrays.copyOfRange(text, i * size, (i + 1) * size));
        long[] lat = new long[n], slat = new long[n];
        AtomicInteger ln = new AtomicInteger(), sn = new AtomicInteger(), bad = new AtomicInteger();
        long t0 = System.nanoTime();
        KafkaProducer<byte[], byte[]> p = new KafkaProducer<>(c);
        for (int i = 0; i < n; i++) {
            if (rate > 0) {
                long due = t0 + i * 1_000L / rate * 1_000_000;
                // Thread.sleep would round up to whole milliseconds.
                while (due > System.nanoTime())
                    LockSupport.parkNanos(due - System.nanoTime());
            }
            long s = System.nanoTime();
            Integer part = parts > 0 ? i % parts : null;
            byte[] key = keys == 0
                ? null
                : ByteBuffer.allocate(8).putLong(Long.remainderUnsigned(i * 0x9e3779b97f4a7c15L, keys)).array();
            p.send(new ProducerRecord<>(topic, part, key, values[i % values.length]), (m, e) -> {
                if (e != null) {
                    if (bad.getAndIncrement() == 0)
                        System.err.println(e);
                    return;
                }
                if (s - t0 < warmUp)
                    return;
                long us = (System.nanoTime() - s) / 1000;
                if (part != null && sick.contains(part))
                    slat[sn.getAndIncrement()] = us;
                else
                    lat[ln.getAndIncrement()] = us;
            });
        }
        p.flush();
        double w = (System.nanoTime() - t0) / 1e9;
        double cpu = ((com.sun.management.OperatingSystemMXBean)
                             java.lang.management.ManagementFactory.getOperatingSystemMXBean())
                         .getProcessCpuTime()
            / 1e9;
        p("java-sick-partitions", slat, sn.get(), "");
        p("java", lat, ln.get(),
            String.format(",\"ok\":%d,\"err\":%d,\"wall_s\":%.3f,\"rec_per_s\":%.0f,\"cpu_us_per_rec\":%.3f",
                n - bad.get(), bad.get(), w, (n - bad.get()) / w, cpu * 1e6 / n));
        p.close();
    }
}
