package milena.kafka;

import java.lang.reflect.Field;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.AfterTestExecutionCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.ModifierSupport;

/**
 * Starts and stops a cluster whose options are computed. In a static field, it runs for the whole
 * class, or until the JVM ends if the field is in a base class. The faults of a test then end with
 * that test. In another field, each test gets a new one.
 *
 * <pre>
 * &#64;RegisterExtension
 * KafkaExtension kafka = new KafkaExtension(new KafkaCluster().withTopic(TOPIC, 6));
 * </pre>
 */
public final class KafkaExtension
    implements BeforeAllCallback,
        BeforeEachCallback,
        AfterTestExecutionCallback,
        AfterEachCallback {
  private final KafkaCluster cluster;

  /** Takes a cluster. If you have started it yourself, the extension never stops it. */
  public KafkaExtension(KafkaCluster cluster) {
    this.cluster = cluster;
  }

  /** Returns the cluster. */
  public KafkaCluster cluster() {
    return cluster;
  }

  @Override
  public void beforeAll(ExtensionContext context) throws IllegalAccessException {
    if (isInheritedBy(context.getRequiredTestClass())) {
      cluster.start();
    } else if (!cluster.isRunning()) {
      startFor(context);
    }
  }

  @Override
  public void beforeEach(ExtensionContext context) {
    if (cluster.isRunning()) {
      ScopedCluster.endFaultsWith(context, cluster);
    } else {
      startFor(context);
    }
  }

  @Override
  public void afterTestExecution(ExtensionContext context) {
    ScopedCluster.endFaultsSoFar(context, cluster);
  }

  @Override
  public void afterEach(ExtensionContext context) {
    ScopedCluster.afterTest(context, cluster);
  }

  private void startFor(ExtensionContext context) {
    context.getStore(ScopedCluster.NAMESPACE).put(this, new ScopedCluster(cluster.start()));
  }

  private boolean isInheritedBy(Class<?> testClass) throws IllegalAccessException {
    for (Field field :
        AnnotationSupport.findAnnotatedFields(
            testClass, RegisterExtension.class, ModifierSupport::isStatic)) {
      field.setAccessible(true);
      if (field.get(null) == this && field.getDeclaringClass() != testClass) {
        return true;
      }
    }
    return false;
  }
}
