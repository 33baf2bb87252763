package milena.kafka;

import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Starts and stops a cluster whose options are computed. In a static field, it runs for the whole
 * class. In another field, each test gets a new one.
 *
 * <pre>
 * &#64;RegisterExtension
 * KafkaExtension kafka = new KafkaExtension(new KafkaCluster().withTopic(TOPIC, 6));
 * </pre>
 */
public final class KafkaExtension
    implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback {
  private final KafkaCluster cluster;

  /** Takes a cluster that does not run yet. */
  public KafkaExtension(KafkaCluster cluster) {
    this.cluster = cluster;
  }

  /** Returns the cluster. */
  public KafkaCluster cluster() {
    return cluster;
  }

  @Override
  public void beforeAll(ExtensionContext context) {
    start(context);
  }

  @Override
  public void beforeEach(ExtensionContext context) {
    start(context);
  }

  @Override
  public void afterEach(ExtensionContext context) {
    ScopedCluster.afterTest(context, cluster);
  }

  /**
   * A store also has the values of the enclosing contexts, so the outermost one stops the cluster.
   */
  private void start(ExtensionContext context) {
    ExtensionContext.Store store = context.getStore(ScopedCluster.NAMESPACE);
    if (store.get(this) == null) {
      store.put(this, new ScopedCluster(cluster.start()));
    }
  }
}
