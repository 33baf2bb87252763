import java.util.*;
import java.util.concurrent.atomic.*;
import org.apache.kafka.clients.producer.*;
/** Two loops share one producer: one feeds healthy partitions, one the sick. Prints healthy acks per second. */
public class Iso {
    public static void main(String[] a) throws Exception {
        String boot = a[0], topic = a[1];
        int secs = Integer.parseInt(a[2]), rate = Integer.parseInt(a[3]), size = Integer.parseInt(a[4]);
        int[] healthy = {1, 2, 4, 5}, sick = {0, 3};
        Properties c = new Properties();
        c.put("bootstrap.servers", boot);
        c.put("key.serializer", "org.apache.kafka.common.serialization.ByteArraySerializer");
        c.put("value.serializer", "org.apache.kafka.common.serialization.ByteArraySerializer");
        KafkaProducer<byte[], byte[]> p = new KafkaProducer<>(c);
        byte[] v = new byte[size];
        AtomicIntegerArray acks = new AtomicIntegerArray(secs + 400), sacks = new AtomicIntegerArray(secs + 400);
        long t0 = System.nanoTime();
        AtomicInteger err = new AtomicInteger();
        Thread[] ts = new Thread[2];
        for (int k = 0; k < 2; k++) {
            final int kk = k;
            final int[] parts = k == 0 ? healthy : sick;
            final int r = k == 0 ? rate * 2 / 3 : rate / 3;
            ts[k] = new Thread(() -> {
                try {
                    for (long i = 0;; i++) {
                        long now = System.nanoTime() - t0;
                        if (now > secs * 1_000_000_000L)
                            break;
                        long due = i * 1_000_000_000L / r;
                        if (due > now + 500_000)
                            Thread.sleep((due - now) / 1_000_000);
                        p.send(new ProducerRecord<>(topic, parts[(int) (i % parts.length)], null, v), (m, e) -> {
                            int s = (int) ((System.nanoTime() - t0) / 1_000_000_000L);
                            if (e != null)
                                err.incrementAndGet();
                            else
                                (kk == 0 ? acks : sacks).incrementAndGet(s);
                        });
                    }
                } catch (Exception e) {
                    System.err.println(e);
                }
            });
            ts[k].setDaemon(true);
            ts[k].start();
        }
        ts[0].join(secs * 1000L + 100000);
        StringBuilder b = new StringBuilder("java healthy/s: ");
        for (int s = 0; s < secs; s++) b.append(acks.get(s)).append(' ');
        b.append("| sick/s: ");
        for (int s = 0; s < secs; s++) b.append(sacks.get(s)).append(' ');
        System.out.println(b + " err " + err.get());
        System.exit(0);
    }
}
