package milena.kafka.spring;

import java.lang.reflect.Field;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import milena.kafka.KafkaCluster;
import org.springframework.context.ApplicationContext;
import org.springframework.test.context.TestContext;
import org.springframework.test.context.TestExecutionListener;

/**
 * Starts the cluster of a test class, and ends the faults of each test on the clusters of its
 * application context, which later tests share.
 */
final class ClusterListener implements TestExecutionListener {
  private static final String ATTRIBUTE = ClusterListener.class.getName();

  /**
   * Like a container, the cluster already runs in {@code @BeforeAll}, before the context exists.
   */
  @Override
  public void beforeTestClass(TestContext test) {
    for (Field field : ConnectionCustomizerFactory.annotatedFields(test.getTestClass())) {
      ConnectionCustomizerFactory.clusterIn(field).ifPresent(KafkaCluster::start);
    }
  }

  @Override
  public void beforeTestMethod(TestContext test) {
    if (!test.hasApplicationContext()) {
      return;
    }
    ApplicationContext context = test.getApplicationContext();
    List<KafkaCluster> clusters =
        new ArrayList<>(context.getBeansOfType(KafkaCluster.class, false, false).values());
    // Without spring-kafka-test, the class of the broker cannot even be loaded.
    if (BrokerReplacement.isInstalled()) {
      for (MilenaKafkaBroker broker :
          context.getBeansOfType(MilenaKafkaBroker.class, false, false).values()) {
        clusters.add(broker.cluster);
      }
    }
    clusters.removeIf(cluster -> cluster == null || !cluster.isRunning());
    clusters.forEach(KafkaCluster::beginTest);
    test.setAttribute(ATTRIBUTE, clusters.toArray(KafkaCluster[]::new));
  }

  /** Ends the faults before {@code @AfterEach}, which may need a working cluster to clean up. */
  @Override
  public void afterTestExecution(TestContext test) {
    afterTestMethod(test);
    beforeTestMethod(test);
  }

  @Override
  public void afterTestMethod(TestContext test) {
    if (test.removeAttribute(ATTRIBUTE) instanceof KafkaCluster[] clusters) {
      Arrays.stream(clusters).filter(KafkaCluster::isRunning).forEach(KafkaCluster::endTest);
    }
  }
}
