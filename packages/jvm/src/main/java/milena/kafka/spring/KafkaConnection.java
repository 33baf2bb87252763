package milena.kafka.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import milena.kafka.KafkaCluster;

/**
 * Starts a {@link KafkaCluster} and connects the application to it, as {@code @ServiceConnection}
 * does for a container. It sets {@code spring.kafka.bootstrap-servers}, and also the login and the
 * URL of the schema registry if the cluster has them.
 *
 * <p>On a static field of a test class or its base class, the cluster runs until the JVM ends, so
 * Spring can cache the context. On a {@code @Bean} method, it ends with the context. That method
 * should be static, because it is called before Spring can inject fields.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.FIELD, ElementType.METHOD})
public @interface KafkaConnection {}
