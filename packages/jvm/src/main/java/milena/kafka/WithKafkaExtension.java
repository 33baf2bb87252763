package milena.kafka;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolutionException;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.jupiter.api.extension.TestInstanceFactoryContext;
import org.junit.jupiter.api.extension.TestInstancePreConstructCallback;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ReflectionSupport;

/** Implements {@link WithKafka}. */
final class WithKafkaExtension
    implements BeforeAllCallback,
        TestInstancePreConstructCallback,
        BeforeEachCallback,
        AfterEachCallback,
        ParameterResolver {

  /** With {@code Lifecycle.PER_CLASS}, Spring prepares the instance before {@link #beforeAll}. */
  @Override
  public void preConstructTestInstance(TestInstanceFactoryContext factory, ExtensionContext context)
      throws IllegalAccessException {
    beforeAll(context);
  }

  @Override
  public void beforeAll(ExtensionContext context) throws IllegalAccessException {
    for (Field field : fields(context.getRequiredTestClass(), true)) {
      field.set(null, current(context).orElseGet(() -> start(context)));
    }
  }

  @Override
  public void beforeEach(ExtensionContext context) throws IllegalAccessException {
    KafkaCluster cluster =
        AnnotationSupport.isAnnotated(context.getElement(), WithKafka.class)
            ? start(context)
            : current(context).orElseGet(() -> start(context));
    for (Object instance : context.getRequiredTestInstances().getAllInstances()) {
      for (Field field : fields(instance.getClass(), false)) {
        field.set(instance, cluster);
      }
    }
  }

  @Override
  public void afterEach(ExtensionContext context) {
    current(context).ifPresent(cluster -> ScopedCluster.explainFailure(context, cluster));
  }

  @Override
  public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
    return parameter.getParameter().getType() == KafkaCluster.class;
  }

  @Override
  public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
    return current(context)
        .orElseThrow(
            () ->
                new ParameterResolutionException(
                    "each test gets its own KafkaCluster, so there is none yet: add a static field of that type to share one"));
  }

  /**
   * Returns the cluster of this context or of an enclosing one, unless a nested class has its own
   * annotation.
   */
  private static Optional<KafkaCluster> current(ExtensionContext context) {
    return Optional.ofNullable(
            context.getStore(ScopedCluster.NAMESPACE).get(options(context), ScopedCluster.class))
        .map(ScopedCluster::cluster);
  }

  private static KafkaCluster start(ExtensionContext context) {
    WithKafka options = options(context);
    KafkaCluster cluster =
        new KafkaCluster().withBrokers(options.brokers()).withPort(options.port());
    for (String topic : options.topics()) {
      cluster.withArgs("--topic=" + topic);
    }
    for (String property : options.properties()) {
      cluster.withArgs("--property=" + property);
    }
    if (options.secured()) {
      cluster.secured();
    }
    cluster.withArgs(options.args()).start();
    context.getStore(ScopedCluster.NAMESPACE).put(options, new ScopedCluster(cluster));
    return cluster;
  }

  private static WithKafka options(ExtensionContext context) {
    return AnnotationSupport.findAnnotation(context.getElement(), WithKafka.class)
        .orElseGet(() -> options(context.getParent().orElseThrow()));
  }

  /** A final field has a cluster that the test manages itself. */
  private static List<Field> fields(Class<?> type, boolean isStatic) {
    List<Field> fields =
        ReflectionSupport.findFields(
            type,
            field ->
                field.getType() == KafkaCluster.class
                    && Modifier.isStatic(field.getModifiers()) == isStatic
                    && !Modifier.isFinal(field.getModifiers()),
            HierarchyTraversalMode.TOP_DOWN);
    fields.forEach(field -> field.setAccessible(true));
    return fields;
  }
}
