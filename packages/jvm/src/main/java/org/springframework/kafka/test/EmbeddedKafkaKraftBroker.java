package org.springframework.kafka.test;

import milena.kafka.spring.MilenaKafkaBroker;

/** Takes the place of Spring's class. It has the same methods, except {@code getCluster()}. */
public class EmbeddedKafkaKraftBroker extends MilenaKafkaBroker {
  public EmbeddedKafkaKraftBroker(int brokers, int partitions, String... topics) {
    super("localhost", brokers, partitions, topics);
  }

  @Override
  public EmbeddedKafkaKraftBroker kafkaPorts(int... ports) {
    super.kafkaPorts(ports);
    return this;
  }

  /**
   * Spring's class ignores fixed ports, so a suite can have two cached contexts that ask for the
   * same one.
   */
  @Override
  protected void handleUnusablePorts(IllegalStateException cause) {
    LOG.log(System.Logger.Level.WARNING, cause.getMessage() + ", so the system chooses the ports");
  }
}
