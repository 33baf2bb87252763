package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import milena.kafka.KafkaCluster;
import milena.kafka.Play;
import milena.kafka.Report;
import milena.kafka.WithKafka;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

@WithKafka(topics = "orders:1", properties = "min.insync.replicas=2")
class ScenarioTest {
  @ParameterizedTest
  @CsvSource({"all, false", "1, true"})
  void onlyAcksAllKeepsOrders(String acks, boolean loses, KafkaCluster kafka)
      throws InterruptedException {
    Map<String, Object> settings = kafka.getClientProperties();
    settings.put("acks", acks);
    try (var producer =
        new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      var play = kafka.playAsync(Play.scenario("unreplicated-leader-dies").topic("orders"));
      while (!play.isDone()) {
        producer.send(new ProducerRecord<>("orders", "3 apples"));
        Thread.sleep(20);
      }
      play.join();
    }
    Report report = kafka.report();
    assertEquals(!loses, report.isClean(), report::text);
    assertEquals(loses, report.findings().stream().anyMatch(one -> one.kind().equals("lost")));
  }
}
