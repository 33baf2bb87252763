package org.springframework.kafka.test;

import java.util.Arrays;
import java.util.List;
import milena.kafka.spring.MilenaKafkaBroker;
import org.springframework.kafka.test.core.BrokerAddress;
import org.springframework.util.Assert;

/**
 * Takes the place of the default broker of spring-kafka 3.2 and 3.3. It ignores the options for
 * ZooKeeper, and lacks the methods that lead to ZooKeeper or to Kafka's servers.
 */
public class EmbeddedKafkaZKBroker extends MilenaKafkaBroker {
  public EmbeddedKafkaZKBroker(int brokers) {
    this(brokers, false);
  }

  public EmbeddedKafkaZKBroker(int brokers, boolean controlledShutdown, String... topics) {
    this(brokers, controlledShutdown, 2, topics);
  }

  public EmbeddedKafkaZKBroker(
      int brokers, boolean controlledShutdown, int partitions, String... topics) {
    super(LOOPBACK, brokers, partitions, topics);
  }

  @Override
  public EmbeddedKafkaZKBroker kafkaPorts(int... ports) {
    super.kafkaPorts(ports);
    return this;
  }

  @Override
  public void destroy() {
    addressProperties().forEach(System::clearProperty);
    super.destroy();
  }

  public BrokerAddress[] getBrokerAddresses() {
    return Arrays.stream(getBrokersAsString().split(","))
        .map(BrokerAddress::fromAddress)
        .toArray(BrokerAddress[]::new);
  }

  public BrokerAddress getBrokerAddress(int index) {
    return getBrokerAddresses()[index];
  }

  /** Shuts a broker down until {@link #restart}. */
  public void bounce(BrokerAddress address) {
    int index = List.of(getBrokerAddresses()).indexOf(address);
    Assert.isTrue(index >= 0, "there is no broker at " + address);
    clusterOf(this).stopBroker(idOf(index));
  }

  public void restart(int index) {
    clusterOf(this).restart(idOf(index));
  }

  private int idOf(int index) {
    return clusterOf(this).getBrokerIds().get(index);
  }

  public EmbeddedKafkaZKBroker zkPort(int ignored) {
    return this;
  }

  public void setZkPort(int ignored) {}

  public EmbeddedKafkaZKBroker zkConnectionTimeout(int ignored) {
    return this;
  }

  public EmbeddedKafkaZKBroker zkSessionTimeout(int ignored) {
    return this;
  }
}
