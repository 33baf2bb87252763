package milena.kafka.spring;

import org.junit.platform.launcher.LauncherSession;
import org.junit.platform.launcher.LauncherSessionListener;

/**
 * Replaces Spring's embedded brokers before JUnit looks at any test. JUnit finds it as a service.
 */
public final class JUnitHook implements LauncherSessionListener {
  /** Only JUnit calls this. */
  public JUnitHook() {}

  @Override
  public void launcherSessionOpened(LauncherSession session) {
    BrokerReplacement.install();
  }
}
