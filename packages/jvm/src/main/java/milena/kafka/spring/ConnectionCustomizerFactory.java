package milena.kafka.spring;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import milena.kafka.KafkaCluster;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;
import org.springframework.util.Assert;
import org.springframework.util.ReflectionUtils;

/** Implements {@link KafkaConnection}. Spring finds it in {@code spring.factories}. */
final class ConnectionCustomizerFactory implements ContextCustomizerFactory {
  @Override
  public ContextCustomizer createContextCustomizer(
      Class<?> testClass, List<ContextConfigurationAttributes> attributes) {
    // JUnit 4 and TestNG do not call JUnitHook.
    BrokerReplacement.install();
    return new Customizer(annotatedFields(testClass));
  }

  static Set<Field> annotatedFields(Class<?> testClass) {
    Set<Field> fields = new HashSet<>();
    // Only `getFields` has the constants of interfaces, and only `doWithFields` the private fields.
    fields.addAll(List.of(testClass.getFields()));
    ReflectionUtils.doWithFields(testClass, fields::add);
    fields.removeIf(field -> !field.isAnnotationPresent(KafkaConnection.class));
    if (TestContextAnnotationUtils.searchEnclosingClass(testClass)) {
      fields.addAll(annotatedFields(testClass.getEnclosingClass()));
    }
    return fields;
  }

  /**
   * This is part of the key of Spring's cache, so only classes with the same field share a context.
   */
  private record Customizer(Set<Field> fields) implements ContextCustomizer {
    @Override
    public void customizeContext(
        ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
      for (Field field : fields) {
        KafkaCluster cluster = clusterIn(field).orElseThrow(() -> unusable(field));
        connect(context, cluster);
        // Spring does not close a singleton that it has not created, so other contexts can use it
        // too.
        context.getBeanFactory().registerSingleton("milenaKafkaCluster", cluster);
      }
      context.addBeanFactoryPostProcessor(
          beans -> {
            for (String name : beans.getBeanNamesForType(KafkaCluster.class, false, false)) {
              if (beans.findAnnotationOnBean(name, KafkaConnection.class) != null) {
                connect(context, beans.getBean(name, KafkaCluster.class));
              }
            }
          });
    }
  }

  static Optional<KafkaCluster> clusterIn(Field field) {
    ReflectionUtils.makeAccessible(field);
    if (Modifier.isStatic(field.getModifiers())
        && ReflectionUtils.getField(field, null) instanceof KafkaCluster cluster) {
      return Optional.of(cluster);
    }
    return Optional.empty();
  }

  private static IllegalStateException unusable(Field field) {
    return new IllegalStateException(
        "@KafkaConnection needs a static field that holds a KafkaCluster, such as `static final KafkaCluster kafka = new KafkaCluster()`, but is on "
            + field);
  }

  private static void connect(ConfigurableApplicationContext context, KafkaCluster cluster) {
    var sources = context.getEnvironment().getPropertySources();
    String sourceName = KafkaConnection.class.getName();
    Map<String, Object> client = cluster.start().getClientProperties();
    // A test must not reach the brokers of production, even if the application names them for one
    // kind of client.
    Map<String, Object> properties = new HashMap<>();
    for (String kind : List.of("", "producer.", "consumer.", "streams.")) {
      properties.put("spring.kafka." + kind + "bootstrap-servers", cluster.getBootstrapServers());
    }
    client.forEach((name, value) -> properties.put("spring.kafka.properties." + name, value));
    if (cluster.hasSchemaRegistry()) {
      properties.put("spring.kafka.properties.schema.registry.url", cluster.getSchemaRegistryUrl());
    }
    // In a hierarchy of contexts, a child has the properties of its parent, for the same cluster.
    var earlier = sources.get(sourceName);
    Assert.state(
        earlier == null || earlier.getSource().equals(properties),
        "an application can have only one @KafkaConnection");
    sources.addFirst(new MapPropertySource(sourceName, properties));
  }
}
