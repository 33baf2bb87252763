package milena.kafka;

import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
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
        AfterTestExecutionCallback,
        AfterEachCallback,
        ParameterResolver {

  /** A store would close a bare cluster, even one that has to outlive it. */
  private record Reference(KafkaCluster cluster) {}

  private record InheritedCluster(WithKafka options, KafkaCluster cluster) {}

  /**
   * The clusters in the static fields of base classes. They are never stopped, but end with the
   * JVM. Even the end of JUnit's run would be too early: Spring closes its cached contexts in a
   * shutdown hook, and their clients would wait there for brokers that are gone.
   */
  private static final Map<Class<?>, InheritedCluster> BY_BASE_CLASS = new ConcurrentHashMap<>();

  /** With {@code Lifecycle.PER_CLASS}, Spring prepares the instance before {@link #beforeAll}. */
  @Override
  public void preConstructTestInstance(TestInstanceFactoryContext factory, ExtensionContext context)
      throws IllegalAccessException {
    beforeAll(context);
  }

  @Override
  public void beforeAll(ExtensionContext context) throws IllegalAccessException {
    for (Field field : fields(context.getRequiredTestClass(), true)) {
      KafkaCluster cluster = current(context).orElseGet(() -> start(context));
      synchronized (field.getDeclaringClass()) {
        if (field.get(null) instanceof KafkaCluster other
            && other != cluster
            && other.isRunning()) {
          throw new ExtensionConfigurationException(
              field
                  + " has the cluster of another test class that runs now: declare the field in each class");
        }
        field.set(null, cluster);
      }
    }
  }

  @Override
  public void beforeEach(ExtensionContext context) throws IllegalAccessException {
    if (annotated(context) == context && !fields(context.getRequiredTestClass(), true).isEmpty()) {
      throw misplacedAnnotation();
    }
    Optional<KafkaCluster> shared = current(context);
    shared.ifPresent(cluster -> ScopedCluster.endFaultsWith(context, cluster));
    KafkaCluster cluster = shared.orElseGet(() -> start(context));
    for (Object instance : context.getRequiredTestInstances().getAllInstances()) {
      for (Field field : fields(instance.getClass(), false)) {
        field.set(instance, cluster);
      }
    }
  }

  @Override
  public void afterTestExecution(ExtensionContext context) {
    current(context).ifPresent(cluster -> ScopedCluster.endFaultsSoFar(context, cluster));
  }

  @Override
  public void afterEach(ExtensionContext context) {
    current(context).ifPresent(cluster -> ScopedCluster.afterTest(context, cluster));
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
            context
                .getStore(ScopedCluster.NAMESPACE)
                .get(annotated(context).getUniqueId(), Reference.class))
        .map(Reference::cluster);
  }

  private static KafkaCluster start(ExtensionContext context) {
    ExtensionContext annotated = annotated(context);
    WithKafka options =
        AnnotationSupport.findAnnotation(annotated.getElement(), WithKafka.class).orElseThrow();
    ExtensionContext.Store store = context.getStore(ScopedCluster.NAMESPACE);
    KafkaCluster cluster = inherited(context.getRequiredTestClass(), options);
    if (cluster == null) {
      cluster = describe(options);
      store.put(ScopedCluster.class, new ScopedCluster(cluster));
    }
    store.put(annotated.getUniqueId(), new Reference(cluster.start()));
    return cluster;
  }

  /** Returns the cluster of a base class that has a static field for it, or null. */
  private static KafkaCluster inherited(Class<?> testClass, WithKafka options) {
    List<Field> fields = fields(testClass, true);
    Class<?> base = fields.isEmpty() ? testClass : fields.get(0).getDeclaringClass();
    if (base == testClass && !BY_BASE_CLASS.containsKey(base)) {
      return null;
    }
    InheritedCluster shared =
        BY_BASE_CLASS.computeIfAbsent(
            base, key -> new InheritedCluster(options, describe(options)));
    if (!shared.options().equals(options)) {
      throw new ExtensionConfigurationException(
          "the subclasses of %s share one cluster, but %s asks for other options: put @WithKafka only on the base class"
              .formatted(base.getName(), testClass.getName()));
    }
    return shared.cluster();
  }

  private static KafkaCluster describe(WithKafka options) {
    KafkaCluster cluster = new KafkaCluster().withBrokers(options.brokers());
    if (options.port() != 0) {
      cluster.withPort(options.port());
    }
    for (String topic : options.topics()) {
      cluster.withArgs("--topic=" + topic);
    }
    for (String property : options.properties()) {
      cluster.withArgs("--property=" + property);
    }
    if (options.secured()) {
      cluster.secured();
    }
    if (options.schemaRegistry()) {
      cluster.withSchemaRegistry();
    }
    return cluster.withArgs(options.args());
  }

  /** Returns the innermost context with the annotation. */
  private static ExtensionContext annotated(ExtensionContext context) {
    return AnnotationSupport.isAnnotated(context.getElement(), WithKafka.class)
        ? context
        : annotated(context.getParent().orElseThrow(WithKafkaExtension::misplacedAnnotation));
  }

  private static ExtensionConfigurationException misplacedAnnotation() {
    return new ExtensionConfigurationException(
        "a static KafkaCluster is shared by all tests: put @WithKafka on the class, and on none of its methods");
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
