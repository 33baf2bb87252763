/**
 * Runs Spring's {@code @EmbeddedKafka} on Milena, and connects Spring Boot tests to a cluster with
 * {@link milena.kafka.spring.KafkaConnection}.
 */
package milena.kafka.spring;
