package shop;

import static org.assertj.core.api.Assertions.assertThat;

import milena.kafka.KafkaCluster;
import milena.kafka.spring.KafkaConnection;
import org.junit.jupiter.api.RepeatedTest;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.TestConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.core.ProducerFactory;

@SpringBootTest(properties = "spring.kafka.consumer.bootstrap-servers=production.invalid:9092")
class ConnectionBeanTest {
  @TestConfiguration
  static class Clusters {
    @Bean
    @KafkaConnection
    static KafkaCluster kafka() {
      return new KafkaCluster()
          .withBrokers(1)
          .withTopic("orders", 1)
          .secured()
          .withSchemaRegistry();
    }
  }

  @RepeatedTest(2)
  void applicationGetsTheLoginAndTheRegistry(
      @Autowired KafkaCluster kafka, @Autowired ProducerFactory<?, ?> producers) {
    assertThat(producers.getConfigurationProperties())
        .containsEntry("schema.registry.url", kafka.getSchemaRegistryUrl());
    Orders.assertBilled(kafka);
    Orders.leaveFault(kafka);
  }
}
