package shop;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.HashSet;
import java.util.Set;
import milena.kafka.KafkaCluster;
import milena.kafka.WithKafka;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;

/** The usual base class: its subclasses share one cluster and one cached application. */
@SpringBootTest
@WithKafka(
    brokers = 1,
    topics = {"orders", "invoices"},
    properties = "group.initial.rebalance.delay.ms=0")
abstract class CachedContextBase {
  private static final Set<Billing> APPLICATIONS = new HashSet<>();

  static KafkaCluster kafka;

  @DynamicPropertySource
  static void useCluster(DynamicPropertyRegistry registry) {
    registry.add("spring.kafka.bootstrap-servers", kafka::getBootstrapServers);
  }

  @Test
  void cachedApplicationReachesTheCluster(@Autowired Billing application) {
    APPLICATIONS.add(application);
    assertThat(APPLICATIONS).hasSize(1);
    Orders.assertBilled(kafka);
    Orders.leaveFault(kafka);
  }
}

class FirstCachedContextTest extends CachedContextBase {}

class SecondCachedContextTest extends CachedContextBase {}
