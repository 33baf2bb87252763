package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.File;
import java.io.IOException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.net.ServerSocket;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import milena.kafka.KafkaCluster;
import milena.kafka.spring.MilenaKafkaBroker;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.errors.TopicExistsException;
import org.junit.jupiter.api.Test;
import org.junit.platform.launcher.LauncherSession;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.kafka.test.utils.KafkaTestUtils;

/** The embedded broker without an application context. */
@EmbeddedKafka(count = 2, partitions = 3, topics = "orders")
class EmbeddedBrokerTest {
  @Test
  void topicsHaveTheirPartitionsOnAllBrokers(EmbeddedKafkaBroker broker) {
    broker.addTopics("added");
    for (String topic : List.of("orders", "added")) {
      assertThat(MilenaKafkaBroker.clusterOf(broker).partitions(topic))
          .hasSize(3)
          .allMatch(partition -> partition.isr().size() == 2);
    }
    assertThatThrownBy(() -> broker.addTopics("added"))
        .hasRootCauseInstanceOf(TopicExistsException.class);
  }

  @Test
  void consumerFromTheEndGetsOnlyLaterRecords(EmbeddedKafkaBroker broker) {
    KafkaCluster kafka = MilenaKafkaBroker.clusterOf(broker);
    kafka.produce("orders", null, "before");
    try (var consumer =
        new KafkaConsumer<>(
            KafkaTestUtils.consumerProps(broker.getBrokersAsString(), "late", "false"))) {
      broker.consumeFromAnEmbeddedTopic(consumer, true, "orders");
      kafka.produce("orders", null, "after");
      assertThat(KafkaTestUtils.getSingleRecord(consumer, "orders").value()).isEqualTo("after");
    }
  }

  @Test
  void kraftBrokerUsesItsPortIfThatIsFree() throws IOException {
    int port;
    try (ServerSocket taken = new ServerSocket(0)) {
      port = taken.getLocalPort();
      String listeners = "PLAINTEXT://localhost:" + port;
      assertThat(
              addressOf(new EmbeddedKafkaKraftBroker(1, 1).brokerProperty("listeners", listeners)))
          .doesNotEndWith(":" + port);
      assertThat(addressOf(new EmbeddedKafkaKraftBroker(1, 1).kafkaPorts(port)))
          .doesNotEndWith(":" + port);
    }
    assertThat(addressOf(new EmbeddedKafkaKraftBroker(1, 1).kafkaPorts(port)))
        .isEqualTo("localhost:" + port);
  }

  @Test
  void listenersOfKraftNeedNoDeclaration() {
    String listeners = "EXTERNAL://localhost:0,CONTROLLER://localhost:0";
    assertThat(addressOf(new EmbeddedKafkaKraftBroker(1, 1).brokerProperty("listeners", listeners)))
        .matches("localhost:\\d+");
  }

  /** This fails when a new version of Spring adds a method. */
  @Test
  void replacementsLackOnlyWhatLeadsToKafkasServers(EmbeddedKafkaBroker broker) throws Exception {
    try (URLClassLoader untouched = freshClassLoader()) {
      for (Class<?> ours : List.of(broker.getClass(), EmbeddedKafkaKraftBroker.class)) {
        Set<String> missing = signatures(untouched.loadClass(ours.getName()));
        missing.removeAll(signatures(ours));
        assertThat(missing)
            .isNotEmpty()
            .allMatch(method -> method.matches("get(Cluster|KafkaServer|Zoo|Zk).*"));
      }
    }
  }

  @Test
  void runFailsIfSpringsBrokerWasLoadedFirst() throws Exception {
    try (URLClassLoader loader = freshClassLoader()) {
      loader.loadClass(EmbeddedKafkaKraftBroker.class.getName());
      Object hook =
          loader.loadClass("milena.kafka.spring.JUnitHook").getConstructor().newInstance();
      Method open =
          hook.getClass()
              .getMethod(
                  "launcherSessionOpened", loader.loadClass(LauncherSession.class.getName()));
      assertThatThrownBy(() -> open.invoke(hook, (Object) null))
          .cause()
          .hasMessageContaining("EmbeddedKafkaKraftBroker was loaded first");
    }
  }

  private static String addressOf(EmbeddedKafkaBroker broker) {
    broker.afterPropertiesSet();
    try {
      return broker.getBrokersAsString();
    } finally {
      broker.destroy();
    }
  }

  private static Set<String> signatures(Class<?> type) {
    Set<String> signatures = new HashSet<>();
    for (Method method : type.getMethods()) {
      if (!Modifier.isAbstract(method.getModifiers())) {
        signatures.add(
            method.getName() + List.of(method.getParameterTypes()) + method.getReturnType());
      }
    }
    Stream.of(type.getConstructors())
        .forEach(constructor -> signatures.add(constructor.toString()));
    return signatures;
  }

  private static URLClassLoader freshClassLoader() throws IOException {
    List<URL> urls = new ArrayList<>();
    for (String entry : System.getProperty("java.class.path").split(File.pathSeparator)) {
      urls.add(Path.of(entry).toUri().toURL());
    }
    return new URLClassLoader(urls.toArray(URL[]::new), ClassLoader.getPlatformClassLoader());
  }
}
