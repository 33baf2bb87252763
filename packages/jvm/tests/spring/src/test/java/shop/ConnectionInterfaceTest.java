package shop;

import static org.assertj.core.api.Assertions.assertThat;

import milena.kafka.KafkaCluster;
import milena.kafka.spring.KafkaConnection;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.test.context.ContextConfiguration;
import org.springframework.test.context.ContextHierarchy;
import org.springframework.test.context.junit.jupiter.SpringExtension;

interface SharedCluster {
  @KafkaConnection KafkaCluster KAFKA = new KafkaCluster().withBrokers(1);
}

/**
 * A cluster in an interface, for a hierarchy of contexts, which the setup and the cleanup use too.
 */
@ExtendWith(SpringExtension.class)
@ContextHierarchy({
  @ContextConfiguration(classes = ConnectionInterfaceTest.Parent.class),
  @ContextConfiguration(classes = ConnectionInterfaceTest.Child.class)
})
class ConnectionInterfaceTest implements SharedCluster {
  static class Parent {}

  static class Child {}

  @BeforeAll
  static void createTopic() {
    KAFKA.createTopic("orders", 1);
  }

  @AfterEach
  void deleteTopic() {
    KAFKA.deleteTopic("orders");
  }

  @Test
  void contextHasTheAddress(@Value("${spring.kafka.bootstrap-servers}") String address) {
    assertThat(address).isEqualTo(KAFKA.getBootstrapServers());
    Orders.leaveFault(KAFKA);
  }
}
