package milena.kafka.spring;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.lang.invoke.MethodHandles;
import java.util.List;

/**
 * Makes Spring use Milena's versions of {@code EmbeddedKafkaKraftBroker} and {@code
 * EmbeddedKafkaZKBroker}.
 *
 * <p>Spring has no extension point for its embedded broker. Its annotation, its JUnit condition and
 * many users' tests create these two classes with {@code new}, so only classes with the same names
 * can take their place. If those simply lay in our jar, the order of the class path would decide
 * which broker runs. Instead, the jar holds them as resources, and this class defines them in
 * Spring's class loader before the first test. A class loader defines each name only once, so it
 * never looks for Spring's versions afterwards.
 *
 * <p>The replacements depend only on the public interface {@code EmbeddedKafkaBroker}, which has
 * been stable since spring-kafka 3.1.
 */
final class BrokerReplacement {
  private static final String PACKAGE = "org.springframework.kafka.test.";
  private static final String SWITCH = "milena.embedded-kafka";

  private static boolean isInstalled;

  private BrokerReplacement() {}

  /**
   * Replaces the brokers if the project has spring-kafka-test. Throws if that is no longer
   * possible.
   */
  static synchronized void install() {
    if (isInstalled || "false".equals(System.getProperty(SWITCH))) {
      return;
    }
    Class<?> neighbour;
    try {
      neighbour =
          Class.forName(
              PACKAGE + "EmbeddedKafkaBroker", false, BrokerReplacement.class.getClassLoader());
    } catch (ClassNotFoundException unused) {
      return;
    }
    if (!neighbour.isInterface()) {
      throw failure("it needs spring-kafka-test 3.1 or later", null);
    }
    for (String name : List.of("EmbeddedKafkaKraftBroker", "EmbeddedKafkaZKBroker")) {
      // spring-kafka 4 no longer has the broker with ZooKeeper.
      if (neighbour.getResource(name + ".class") != null) {
        define(name, neighbour);
      }
    }
    isInstalled = true;
  }

  static synchronized boolean isInstalled() {
    return isInstalled;
  }

  private static void define(String name, Class<?> neighbour) {
    try (InputStream code = BrokerReplacement.class.getResourceAsStream(name + ".class.bin")) {
      MethodHandles.privateLookupIn(neighbour, MethodHandles.lookup())
          .defineClass(code.readAllBytes());
    } catch (LinkageError error) {
      throw failure(
          "Spring's "
              + name
              + " was loaded first. Run the tests on the JUnit Platform 1.8 or later, those of JUnit 4 with its vintage engine",
          error);
    } catch (IllegalAccessException error) {
      throw failure("spring-kafka-test is on the module path. Put it on the class path", error);
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  private static IllegalStateException failure(String reason, Throwable cause) {
    return new IllegalStateException(
        "milena-kafka-spring cannot replace Kafka's embedded broker, because %s. To use Kafka's broker, set the system property %s=false"
            .formatted(reason, SWITCH),
        cause);
  }
}
