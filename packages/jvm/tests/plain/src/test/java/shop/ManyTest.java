package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import milena.kafka.KafkaCluster;
import milena.kafka.WithKafka;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;

/** For {@code packages/test many} and {@code packages/test orphans}. */
@Execution(ExecutionMode.CONCURRENT)
@WithKafka(topics = "orders:3")
class ManyTest {
  @RepeatedTest(200)
  void clusterIsNew(KafkaCluster kafka) throws Exception {
    var text = new StringSerializer();
    try (var producer = new KafkaProducer<>(kafka.getClientProperties(), text, text)) {
      producer.send(new ProducerRecord<>("orders", "3 apples")).get();
    }
    assertEquals(1, kafka.waitForRecords("orders", 1).size());
    if (System.getenv("HANG_IN") != null) {
      Files.createFile(Path.of(System.getenv("HANG_IN"), String.valueOf(kafka.pid())));
      kafka.waitForRecords("orders", 2, Duration.ofMinutes(10));
    }
  }
}
