package shop;

import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import java.util.UUID;
import milena.kafka.KafkaCluster;

final class Orders {
  private Orders() {}

  /** Asserts that the application answers a new order on this cluster. */
  static void assertBilled(KafkaCluster kafka) {
    String customer = UUID.randomUUID().toString();
    kafka.produce("orders", customer, "tea");
    kafka.waitForCaughtUp("billing", Duration.ofMinutes(2));
    assertThat(kafka.records("invoices")).anyMatch(one -> one.keyAsString().equals(customer));
  }

  /** Starts a fault that would fail {@link #assertBilled} in the next test. */
  static void leaveFault(KafkaCluster kafka) {
    kafka.pause(kafka.leader("orders", 0));
  }
}
