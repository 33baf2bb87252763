package shop;

import static org.assertj.core.api.Assertions.assertThat;

import milena.kafka.Fault;
import milena.kafka.KafkaCluster;
import milena.kafka.Play;
import milena.kafka.Report;
import milena.kafka.WithKafka;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;

@SpringBootTest(properties = "logging.level.root=error")
@DirtiesContext
@WithKafka(topics = {"orders:3", "invoices:1"})
class BillingTest {
  static KafkaCluster kafka;

  @DynamicPropertySource
  static void useCluster(DynamicPropertyRegistry registry) {
    registry.add("spring.kafka.bootstrap-servers", kafka::getBootstrapServers);
  }

  @Test
  void invoiceSurvivesItsLeader() {
    kafka.waitForMembers("billing", 1);
    try (Fault crash = kafka.kill(kafka.leader("invoices", 0))) {
      kafka.produce("orders", "ada", "tea");
      kafka.waitForCaughtUp("billing", 1);
      assertThat(kafka.records("invoices"))
          .anyMatch(one -> one.valueAsString().equals("invoice for tea"));
    }
    kafka.waitForInSync("invoices", 0, 3);
  }

  @Test
  void noOrderIsLostInAScenario() throws InterruptedException {
    var play = kafka.playAsync(Play.scenario("coordinator-dies").topic("orders"));
    for (int key = 0; !play.isDone(); key++) {
      kafka.produce("orders", "order-" + key, "3 apples");
      Thread.sleep(50);
    }
    play.join();
    kafka.waitForCaughtUp("billing", 1);
    kafka.report(Report.demands().expectKeys("orders", "invoices")).assertClean();
  }
}
