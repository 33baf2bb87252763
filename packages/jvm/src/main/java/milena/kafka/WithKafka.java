package milena.kafka;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Gives each test a new cluster, in its parameters and fields of the type {@link KafkaCluster}.
 *
 * <p>If the class has a static field of that type, all its tests share one cluster, and the faults
 * of a test end with that test. If it inherits the field from a base class, all subclasses share
 * the cluster until the JVM ends, as a cached Spring context requires. Without a static field, a
 * test method can have its own annotation.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD})
@ExtendWith(WithKafkaExtension.class)
public @interface WithKafka {
  /** The number of brokers. */
  int brokers() default 3;

  /** Topics as {@code NAME[:PARTITIONS[:REPLICAS]]}. */
  String[] topics() default {};

  /** Whether to demand TLS and a login, and to check ACLs. */
  boolean secured() default false;

  /**
   * The port of the first broker. Without it and without {@code listeners}, the system chooses all
   * ports.
   */
  int port() default 0;

  /** Whether to add a schema registry. */
  boolean schemaRegistry() default false;

  /** Broker settings as {@code KEY=VALUE}. */
  String[] properties() default {};

  /** Further options of {@code milena broker}. */
  String[] args() default {};
}
