package shop;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.net.ServerSocket;
import milena.kafka.spring.MilenaKafkaBroker;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.RepeatedTest;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;

/**
 * The widely copied settings, with a free port instead of 9092, and with a misspelt one that Kafka
 * ignores.
 */
@SpringBootTest
@EmbeddedKafka(
    topics = "orders",
    brokerProperties = {
      "listeners=PLAINTEXT://localhost:${shop.port}",
      "port=${shop.port}",
      "auto.create.topics.enabled=true"
    })
class EmbeddedKafkaTest {
  @BeforeAll
  static void choosePort() throws IOException {
    try (ServerSocket free = new ServerSocket(0)) {
      System.setProperty("shop.port", String.valueOf(free.getLocalPort()));
    }
  }

  @RepeatedTest(2)
  void applicationRunsOnMilenaAtTheChosenPort(@Autowired EmbeddedKafkaBroker broker) {
    assertThat(broker.getBrokersAsString())
        .isEqualTo("localhost:" + System.getProperty("shop.port"));
    Orders.assertBilled(MilenaKafkaBroker.clusterOf(broker));
    Orders.leaveFault(MilenaKafkaBroker.clusterOf(broker));
  }
}
