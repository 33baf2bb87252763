package shop;

import static org.assertj.core.api.Assertions.assertThat;

import milena.kafka.KafkaCluster;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;

/** The second subclass of the base class in docs/spring.md. */
class ConnectionFieldTest extends IntegrationTest {
  @Test
  void applicationReachesTheCluster(@Autowired KafkaCluster bean) {
    assertThat(bean).isSameAs(kafka);
    Orders.assertBilled(kafka);
  }
}
