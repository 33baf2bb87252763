/**
 * A Kafka cluster for each test, with faults, and without Docker. With JUnit, start at {@link
 * milena.kafka.WithKafka}. Elsewhere, use {@link milena.kafka.KafkaCluster}.
 */
package milena.kafka;
