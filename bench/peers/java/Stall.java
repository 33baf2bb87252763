import java.nio.ByteBuffer;
import java.util.Properties;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Queues records at a fixed rate for one thread, which sends them with a callback. The program of
 * Milena with the same name describes the arguments and the output.
 */
public class Stall {
    static final long LATE_NANOS = 1_000_000_000L;

    public static void main(String[] args) throws Exception {
        String topic = args[1];
        int records = Integer.parseInt(args[2]);
        int rate = Integer.parseInt(args[3]);
        byte[] value = new byte[Integer.parseInt(args[4])];
        Properties config = new Properties();
        config.put("bootstrap.servers", args[0]);
        var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer());

        AtomicLong acknowledged = new AtomicLong();
        AtomicLong failed = new AtomicLong();
        AtomicLong behindUntilMs = new AtomicLong();
        // send() blocks while the buffer is full, so it must not run on the thread that keeps the rate.
        ExecutorService sender = Executors.newSingleThreadExecutor();
        long start = System.nanoTime();
        for (long number = 0; number < records; number++) {
            long dueAt = start + number * 1_000 / rate * 1_000_000;
            while (dueAt > System.nanoTime())
                LockSupport.parkNanos(dueAt - System.nanoTime());

            byte[] key = ByteBuffer.allocate(8).putLong(number).array();
            sender.execute(() -> producer.send(new ProducerRecord<>(topic, key, value), (metadata, error) -> {
                (error == null ? acknowledged : failed).incrementAndGet();
                if (error != null || System.nanoTime() - dueAt > LATE_NANOS)
                    behindUntilMs.set(System.currentTimeMillis());
            }));
        }
        sender.shutdown();
        sender.awaitTermination(1, TimeUnit.HOURS);
        producer.close();

        System.out.printf("{\"ok\":%d,\"err\":%d,\"behind_until_ms\":%d}%n",
            acknowledged.get(), failed.get(), behindUntilMs.get());
    }
}
