package milena.kafka;

import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * A cluster that ends with the context whose store has it. JUnit before 5.13 closes only a {@code
 * CloseableResource}.
 */
@SuppressWarnings("deprecation")
record ScopedCluster(KafkaCluster cluster)
    implements AutoCloseable, ExtensionContext.Store.CloseableResource {
  static final ExtensionContext.Namespace NAMESPACE =
      ExtensionContext.Namespace.create(ScopedCluster.class);

  @Override
  public void close() {
    cluster.stop();
  }

  /** Makes the faults of a test end with it. Call it before a test whose cluster outlives it. */
  static void endFaultsWith(ExtensionContext test, KafkaCluster shared) {
    if (shared.isRunning()) {
      test.getStore(NAMESPACE).getOrComputeIfAbsent(shared, RunningTest::new);
    }
  }

  /** Ends the faults before {@code @AfterEach}, which may need a working cluster to clean up. */
  static void endFaultsSoFar(ExtensionContext test, KafkaCluster cluster) {
    RunningTest running = test.getStore(NAMESPACE).remove(cluster, RunningTest.class);
    if (running != null) {
      running.close();
      endFaultsWith(test, cluster);
    }
  }

  private record RunningTest(KafkaCluster cluster)
      implements AutoCloseable, ExtensionContext.Store.CloseableResource {
    RunningTest {
      cluster.beginTest();
    }

    @Override
    public void close() {
      if (cluster.isRunning()) {
        cluster.endTest();
      }
    }
  }

  /**
   * Adds the end of the brokers' log to the error of a failed test. Fails another test if the
   * process has died.
   */
  static void afterTest(ExtensionContext context, KafkaCluster cluster) {
    Throwable error = context.getExecutionException().orElse(null);
    if (!cluster.isRunning()) {
      return;
    } else if (error == null) {
      cluster.call("scenarios");
    } else if (!String.valueOf(error.getMessage()).contains(BrokerProcess.LOG_TITLE)) {
      Throwable log = new ClusterException("process", BrokerProcess.LOG_TITLE + cluster.getLogs());
      log.setStackTrace(new StackTraceElement[0]);
      error.addSuppressed(log);
    }
  }
}
