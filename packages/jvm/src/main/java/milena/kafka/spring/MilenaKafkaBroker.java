package milena.kafka.spring;

import java.io.IOException;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import java.util.regex.Pattern;
import milena.kafka.KafkaCluster;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.util.Assert;

/**
 * The broker behind {@code @EmbeddedKafka}. Use {@link #clusterOf} to reach its faults and waits.
 */
public abstract class MilenaKafkaBroker implements EmbeddedKafkaBroker {
  /** The log of all embedded brokers. */
  protected static final System.Logger LOG = System.getLogger(MilenaKafkaBroker.class.getName());

  private static final Duration ASSIGNMENT_TIMEOUT = Duration.ofMinutes(1);
  private static final Pattern LISTENER_PORT = Pattern.compile(":([1-9]\\d*)\\s*(,|$)");

  // Some tests read these fields by reflection, so they have the names that they have in Spring.
  private final int count;
  private final int partitionsPerTopic;
  private final Set<String> topics = ConcurrentHashMap.newKeySet();
  private final Map<String, Object> brokerProperties = new HashMap<>();
  private int[] kafkaPorts;
  private Duration adminTimeout = Duration.ofSeconds(DEFAULT_ADMIN_TIMEOUT);
  private String brokerListProperty = "spring.kafka.bootstrap-servers";

  private final String host;
  volatile KafkaCluster cluster;

  /** Describes brokers that tell their clients to connect to {@code host}. */
  protected MilenaKafkaBroker(String host, int count, int partitions, String[] topics) {
    this.host = host;
    this.count = count;
    partitionsPerTopic = partitions;
    kafkaPorts = new int[count];
    this.topics.addAll(topics == null ? List.of() : List.of(topics));
  }

  /** Returns the cluster of a broker that has started. Throws if the broker is Kafka's. */
  public static KafkaCluster clusterOf(EmbeddedKafkaBroker broker) {
    Assert.isInstanceOf(MilenaKafkaBroker.class, broker, "this broker is Kafka's, not Milena's");
    KafkaCluster cluster = ((MilenaKafkaBroker) broker).cluster;
    Assert.notNull(cluster, BROKER_NEEDED);
    return cluster;
  }

  // Options

  @Override
  public EmbeddedKafkaBroker brokerProperties(Map<String, String> settings) {
    brokerProperties.putAll(settings);
    return this;
  }

  /** Adds a broker setting. */
  public EmbeddedKafkaBroker brokerProperty(String name, Object value) {
    brokerProperties.put(name, value);
    return this;
  }

  @Override
  public EmbeddedKafkaBroker kafkaPorts(int... ports) {
    Assert.isTrue(ports.length == count, "name one port for each of the " + count + " brokers");
    kafkaPorts = ports.clone();
    return this;
  }

  @Override
  public EmbeddedKafkaBroker brokerListProperty(String name) {
    brokerListProperty = name;
    return this;
  }

  @Override
  public EmbeddedKafkaBroker adminTimeout(int seconds) {
    adminTimeout = Duration.ofSeconds(seconds);
    return this;
  }

  /** The same as {@link #adminTimeout}. */
  public void setAdminTimeout(int seconds) {
    adminTimeout(seconds);
  }

  // Start and stop

  @Override
  public synchronized void afterPropertiesSet() {
    if (cluster != null) {
      return;
    }
    try {
      cluster = start();
    } catch (IOException error) {
      throw new UncheckedIOException("cannot write the settings of the brokers", error);
    }
    addressProperties().forEach(name -> System.setProperty(name, getBrokersAsString()));
    LOG.log(System.Logger.Level.INFO, "The embedded Kafka is Milena, at " + getBrokersAsString());
  }

  /** Returns the names of the system properties that get the addresses of the brokers. */
  protected List<String> addressProperties() {
    String chosen =
        brokerListProperty == null
            ? System.getProperty(BROKER_LIST_PROPERTY, SPRING_EMBEDDED_KAFKA_BROKERS)
            : brokerListProperty;
    return List.of(SPRING_EMBEDDED_KAFKA_BROKERS, chosen);
  }

  private KafkaCluster start() throws IOException {
    KafkaCluster described = new KafkaCluster().withBrokers(count);
    topics.forEach(
        topic -> described.withArgs("--topic=" + topic + ":" + partitionsPerTopic + ":" + count));
    try {
      useFixedPorts(described);
    } catch (IllegalStateException unusable) {
      handleUnusablePorts(unusable);
      described.withPort(0);
    }
    if (!brokerProperties.containsKey("listeners")
        && !brokerProperties.containsKey("advertised.listeners")) {
      described.withArgs("--advertise=" + host);
    }
    // Kafka ignores a setting that it does not know, so existing tests are full of them. Milena
    // does that only for the settings in a file.
    Path file = Files.createTempFile("milena", ".properties");
    try {
      try (OutputStream output = Files.newOutputStream(file)) {
        settings().store(output, null);
      }
      return described.withArgs(file.toString()).start();
    } finally {
      Files.delete(file);
    }
  }

  /** Fails the start. If a subclass returns instead, the system chooses the ports. */
  protected void handleUnusablePorts(IllegalStateException cause) {
    throw cause;
  }

  /**
   * Throws if the ports in {@code listeners}, or else those of {@link #kafkaPorts}, cannot be used.
   */
  private void useFixedPorts(KafkaCluster described) {
    Object listeners = brokerProperties.get("listeners");
    if (listeners != null) {
      LISTENER_PORT
          .matcher(listeners.toString())
          .results()
          .forEach(port -> checkFree(Integer.parseInt(port.group(1))));
    } else if (Arrays.stream(kafkaPorts).anyMatch(port -> port != 0)) {
      for (int index = 0; index < count; index++) {
        Assert.state(
            kafkaPorts[index] == kafkaPorts[0] + index,
            "Milena's brokers need consecutive ports, not " + Arrays.toString(kafkaPorts));
      }
      checkFree(kafkaPorts[0]);
      described.withPort(kafkaPorts[0]);
    }
  }

  private void checkFree(int firstPort) {
    for (int port = firstPort; port < firstPort + count; port++) {
      try {
        new ServerSocket(port, 1, InetAddress.getByName(LOOPBACK)).close();
      } catch (IOException error) {
        throw new IllegalStateException("The port " + port + " is not free", error);
      }
    }
  }

  /** Returns the user's settings, on top of those that a test can expect from Spring's broker. */
  private Properties settings() {
    Properties settings = new Properties();
    settings.setProperty("num.partitions", String.valueOf(partitionsPerTopic));
    settings.setProperty("default.replication.factor", "1");
    settings.setProperty("offsets.topic.replication.factor", String.valueOf(count));
    settings.setProperty("group.initial.rebalance.delay.ms", "0");
    // Spring counts brokers from 0. Milena lets only a single broker choose its id.
    if (count == 1 && !brokerProperties.containsKey("broker.id")) {
      settings.setProperty("node.id", "0");
    }
    // Tests for the broker with KRaft use these two names of listeners without declaring them.
    if (String.valueOf(brokerProperties.get("listeners")).contains("CONTROLLER:")) {
      settings.setProperty("controller.listener.names", "CONTROLLER");
    }
    settings.setProperty(
        "listener.security.protocol.map",
        "EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,"
            + "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL");
    brokerProperties.forEach((name, value) -> settings.setProperty(name, String.valueOf(value)));
    return settings;
  }

  @Override
  public synchronized void destroy() {
    if (cluster != null) {
      cluster.stop();
    }
  }

  @Override
  public String getBrokersAsString() {
    return clusterOf(this).getBootstrapServers();
  }

  // Topics

  @Override
  public Set<String> getTopics() {
    return new HashSet<>(topics);
  }

  @Override
  public int getPartitionsPerTopic() {
    return partitionsPerTopic;
  }

  @Override
  public void addTopics(String... names) {
    throwAnyError(addTopicsWithResults(names));
  }

  @Override
  public void addTopics(NewTopic... added) {
    throwAnyError(addTopicsWithResults(added));
  }

  @Override
  public Map<String, Exception> addTopicsWithResults(String... names) {
    return create(
        Arrays.stream(names)
            .map(name -> new NewTopic(name, partitionsPerTopic, (short) count))
            .toList());
  }

  @Override
  public Map<String, Exception> addTopicsWithResults(NewTopic... added) {
    for (NewTopic topic : added) {
      Assert.isTrue(!topics.contains(topic.name()), "topic already exists: " + topic);
      Assert.isTrue(
          topic.replicationFactor() <= count,
          "the replication factor is above the number of brokers: " + topic);
    }
    return create(List.of(added));
  }

  /** Returns the error of each topic, which is null if it was created. */
  private Map<String, Exception> create(List<NewTopic> added) {
    Map<String, Exception> errors = new HashMap<>();
    try (AdminClient admin = newAdmin()) {
      for (var creation : admin.createTopics(added).values().entrySet()) {
        // A topic that the application has created first can be consumed as well.
        topics.add(creation.getKey());
        try {
          creation.getValue().get(adminTimeout.toMillis(), TimeUnit.MILLISECONDS);
          errors.put(creation.getKey(), null);
        } catch (ExecutionException | TimeoutException error) {
          errors.put(creation.getKey(), error);
        } catch (InterruptedException error) {
          Thread.currentThread().interrupt();
          errors.put(creation.getKey(), error);
        }
      }
    }
    return errors;
  }

  private static void throwAnyError(Map<String, Exception> errors) {
    for (Exception error : errors.values()) {
      if (error != null) {
        throw new KafkaException(error);
      }
    }
  }

  /** Runs {@code work} with a new admin client, and closes the client. */
  public void doWithAdmin(java.util.function.Consumer<AdminClient> work) {
    try (AdminClient admin = newAdmin()) {
      work.accept(admin);
    }
  }

  /** Like {@link #doWithAdmin}, with a result. */
  public <T> T doWithAdminFunction(Function<AdminClient, T> work) {
    try (AdminClient admin = newAdmin()) {
      return work.apply(admin);
    }
  }

  private AdminClient newAdmin() {
    return AdminClient.create(clusterOf(this).getAdminProperties());
  }

  // Consumers

  @Override
  public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer) {
    subscribe(consumer, getTopics(), false);
  }

  @Override
  public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer, boolean fromEnd) {
    subscribe(consumer, getTopics(), fromEnd);
  }

  @Override
  public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, String name) {
    subscribe(consumer, List.of(name), false);
  }

  @Override
  public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, boolean fromEnd, String name) {
    subscribe(consumer, List.of(name), fromEnd);
  }

  @Override
  public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, String... names) {
    subscribe(consumer, List.of(names), false);
  }

  @Override
  public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, boolean fromEnd, String... names) {
    subscribe(consumer, List.of(names), fromEnd);
  }

  private void subscribe(Consumer<?, ?> consumer, Collection<String> names, boolean fromEnd) {
    List<String> unknown = new ArrayList<>(names);
    unknown.removeAll(topics);
    Assert.state(unknown.isEmpty(), "topic(s):'" + unknown + "' are not in embedded topic list");
    FirstRebalance rebalance = new FirstRebalance();
    consumer.subscribe(names, rebalance);
    long deadline = System.nanoTime() + ASSIGNMENT_TIMEOUT.toNanos();
    while (!rebalance.isDone) {
      Assert.state(
          System.nanoTime() - deadline < 0, "timed out waiting for an assignment of " + names);
      consumer.poll(Duration.ofMillis(20));
    }
    if (fromEnd) {
      consumer.seekToEnd(consumer.assignment());
      // A seek is lazy. If it waited for the next poll, it would skip what the test sends until
      // then.
      consumer.assignment().forEach(consumer::position);
    } else {
      consumer.seekToBeginning(consumer.assignment());
    }
  }

  private static final class FirstRebalance implements ConsumerRebalanceListener {
    boolean isDone;

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
      isDone = true;
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> revoked) {}
  }
}
