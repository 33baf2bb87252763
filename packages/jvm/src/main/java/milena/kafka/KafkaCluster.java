package milena.kafka;

import static milena.kafka.BrokerProcess.await;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * Brokers in a process of their own, in memory. Their ids start at 1. Methods throw {@link
 * ClusterException}, and any thread can call them. A wait without a timeout lasts up to 30 s.
 *
 * <pre>{@code
 * try (KafkaCluster kafka = new KafkaCluster().withTopic("orders", 6).start()) {
 *   Producer<String, String> producer = new KafkaProducer<>(kafka.getClientProperties(), ...);
 * }
 * }</pre>
 */
public final class KafkaCluster implements AutoCloseable {
  /** The place of a produced record. */
  public record Position(int partition, long offset) {}

  /** The leader of a partition, or null, and its in-sync replicas. */
  public record Partition(Integer leader, List<Integer> isr) {}

  /** A scenario that has met a client. The seed repeats its choices. */
  public record PlayedScenario(String scenario, long seed) {}

  private final List<String> arguments = new ArrayList<>();
  private int brokers = 3;
  private Integer port;
  private volatile BrokerProcess started;

  /** Describes a cluster of three brokers. It runs after {@link #start()}. */
  public KafkaCluster() {}

  // Options

  /** Sets the number of brokers. */
  public synchronized KafkaCluster withBrokers(int brokers) {
    checkNotStarted();
    this.brokers = brokers;
    return this;
  }

  /**
   * Sets the port of the first broker. Without it and without {@code listeners}, the system chooses
   * all ports.
   */
  public synchronized KafkaCluster withPort(int port) {
    checkNotStarted();
    this.port = port;
    return this;
  }

  /** Adds a topic. */
  public KafkaCluster withTopic(String topic, int partitions) {
    return withArgs("--topic=" + topic + ":" + partitions);
  }

  /** Adds a broker setting with Kafka's name. */
  public KafkaCluster withProperty(String name, Object value) {
    return withArgs("--property=" + name + "=" + value);
  }

  /** Demands TLS and a login, and checks ACLs. Clients need {@link #getClientProperties()}. */
  public KafkaCluster secured() {
    return withArgs("--secured");
  }

  /** Adds a schema registry, at a port that the system chooses. */
  public KafkaCluster withSchemaRegistry() {
    return withSchemaRegistry(0);
  }

  /** Adds a schema registry at this port. */
  public KafkaCluster withSchemaRegistry(int port) {
    return withArgs("--schema-registry=" + port);
  }

  /** Adds options of {@code milena broker}. */
  public synchronized KafkaCluster withArgs(String... args) {
    checkNotStarted();
    arguments.addAll(List.of(args));
    return this;
  }

  private void checkNotStarted() {
    if (isRunning()) {
      throw new IllegalStateException("the cluster runs already: set its options before start()");
    }
  }

  // The process

  /** Starts the brokers, unless they run. The topics exist when this returns. */
  public synchronized KafkaCluster start() {
    if (started == null) {
      List<String> all = new ArrayList<>(List.of("--brokers=" + brokers));
      if (port != null) {
        all.add("--port=" + port);
      }
      all.addAll(arguments);
      started = new BrokerProcess(all);
    }
    return this;
  }

  /** Ends the brokers. Throws if their process has died. */
  public synchronized void stop() {
    BrokerProcess process = started;
    started = null;
    if (process != null) {
      process.stop();
    }
  }

  /** The same as {@link #stop()}. */
  @Override
  public void close() {
    stop();
  }

  /** Returns whether the cluster was started, and not stopped. */
  public boolean isRunning() {
    return started != null;
  }

  /** Returns the id of the brokers' process. */
  public long pid() {
    return process().pid();
  }

  /** Returns the end of the brokers' log. */
  public String getLogs() {
    return process().log();
  }

  /**
   * Sends any command of the control protocol, such as {@code status}, {@code clients} or {@code
   * metrics}.
   */
  public Map<String, Object> request(String command, Map<String, ?> fields) {
    return await(process().send(command, fields)).map();
  }

  Json call(String command, Object... namesAndValues) {
    return new Json(request(command, Json.fields(namesAndValues)));
  }

  private BrokerProcess process() {
    BrokerProcess process = started;
    if (process == null) {
      throw new ClusterException("process", "the cluster does not run: call start()");
    }
    return process;
  }

  // Tests that share a cluster. The extensions for JUnit and Spring do this for you.

  /** Marks the start of a test. Faults that are already active outlast the test. */
  public void beginTest() {
    call("begin-test");
  }

  /**
   * Ends the faults and scenarios that the test has started, and waits until the cluster has
   * recovered.
   */
  public void endTest() {
    call("end-test");
  }

  // For clients

  /** Returns the addresses of all brokers, separated by commas. */
  public String getBootstrapServers() {
    return process().hello().text("bootstrap");
  }

  /** Returns the ids in the order of {@link #getBootstrapServers()}. */
  public List<Integer> getBrokerIds() {
    return process().hello().list("brokers", Json::integer);
  }

  /** Returns whether the cluster was started with a schema registry. */
  public boolean hasSchemaRegistry() {
    return process().hello().text("schema_registry_url") != null;
  }

  /** Returns the value for {@code schema.registry.url}. */
  public String getSchemaRegistryUrl() {
    String url = process().hello().text("schema_registry_url");
    if (url == null) {
      throw new ClusterException(
          "failed", "the cluster has no schema registry: start it with withSchemaRegistry()");
    }
    return url;
  }

  /** Returns a new map with all that a client needs to connect. */
  public Map<String, Object> getClientProperties() {
    return new HashMap<>(process().hello().get("client").get("java").map());
  }

  /** Returns the same for the super user of a secured cluster. */
  public Map<String, Object> getAdminProperties() {
    return new HashMap<>(process().hello().get("admin").get("java").map());
  }

  /** Returns the certificate of the CA, if the cluster is secured. */
  public Optional<String> getCaPem() {
    return Optional.ofNullable(process().hello().text("ca_pem"));
  }

  // Topics, records and groups

  /** Creates a topic, and waits until its partitions have leaders. */
  public void createTopic(String topic, int partitions) {
    call("create-topic", "topic", topic, "partitions", partitions);
  }

  /** Creates a topic with settings such as {@code min.insync.replicas}. */
  public void createTopic(
      String topic, int partitions, int replicas, Map<String, String> settings) {
    call(
        "create-topic",
        "topic",
        topic,
        "partitions",
        partitions,
        "replicas",
        replicas,
        "settings",
        settings);
  }

  /** Deletes a topic with its records. Its name can be used again at once. */
  public void deleteTopic(String topic) {
    call("delete-topic", "topic", topic);
  }

  /** Returns the partitions in the order of their ids. */
  public List<Partition> partitions(String topic) {
    return call("leaders", "topic", topic)
        .list(
            "partitions",
            one -> new Partition(one.integer("leader"), one.list("isr", Json::integer)));
  }

  /** Returns the leader, as soon as there is one. A killed broker does not count. */
  public int leader(String topic, int partition) {
    return waitForLeader(topic, partition, null, null, null);
  }

  /** Writes one record with text. */
  public Position produce(String topic, String key, String value) {
    return produceRecords(topic, List.of(NewRecord.of(key, value))).get(0);
  }

  /** Writes records. It needs no connection, so faults of the clients' network do not hit it. */
  public List<Position> produceRecords(String topic, List<NewRecord> records) {
    List<?> fields = records.stream().map(one -> one.fields).toList();
    return call("produce", "topic", topic, "records", fields)
        .list("records", one -> new Position(one.integer("partition"), one.number("offset")));
  }

  /** Returns the committed records, by partition and offset. */
  public List<KafkaRecord> records(String topic) {
    return call("records", "topic", topic).list("records", KafkaRecord::parse);
  }

  /** Returns the records with those of open and aborted transactions. */
  public List<KafkaRecord> recordsWithUncommitted(String topic) {
    return call("records", "topic", topic, "uncommitted", true).list("records", KafkaRecord::parse);
  }

  /** Returns the ids of all groups. */
  public List<String> groups() {
    return call("groups").list("groups", id -> (String) id.value());
  }

  /** Returns the members and the offsets of a group. */
  public Group group(String group) {
    return Group.parse(call("group", "group", group).get("group"));
  }

  // Waits

  /** Returns all committed records, when there are at least {@code count}. */
  public List<KafkaRecord> waitForRecords(String topic, int count) {
    return waitForRecords(topic, count, null);
  }

  /** The same with a timeout. */
  public List<KafkaRecord> waitForRecords(String topic, int count, Duration timeout) {
    return call("wait-for-records", "topic", topic, "count", count, "timeout_ms", millis(timeout))
        .list("records", KafkaRecord::parse);
  }

  /** Waits until a group has this number of members, and up to 3 s for their positions. */
  public Group waitForMembers(String group, int members) {
    return waitForMembers(group, members, null);
  }

  /** The same with a timeout. */
  public Group waitForMembers(String group, int members, Duration timeout) {
    return waitForGroup(group, members, false, timeout);
  }

  /**
   * Waits until a group has committed all records. That also holds for a group whose members have
   * died, so prefer {@link #waitForCaughtUp(String, int)} while the service should be running.
   */
  public Group waitForCaughtUp(String group) {
    return waitForCaughtUp(group, null);
  }

  /** The same with a timeout. */
  public Group waitForCaughtUp(String group, Duration timeout) {
    return waitForGroup(group, null, true, timeout);
  }

  /** Waits until a group has this number of members, and has committed all records. */
  public Group waitForCaughtUp(String group, int members) {
    return waitForCaughtUp(group, members, null);
  }

  /** The same with a timeout. */
  public Group waitForCaughtUp(String group, int members, Duration timeout) {
    return waitForGroup(group, members, true, timeout);
  }

  /** Returns the leader, when it is not this broker. */
  public int waitForLeaderOtherThan(String topic, int partition, int broker) {
    return waitForLeaderOtherThan(topic, partition, broker, null);
  }

  /** The same with a timeout. */
  public int waitForLeaderOtherThan(String topic, int partition, int broker, Duration timeout) {
    return waitForLeader(topic, partition, broker, null, timeout);
  }

  /** Returns the leader, when the partition has this number of in-sync replicas. */
  public int waitForInSync(String topic, int partition, int replicas) {
    return waitForInSync(topic, partition, replicas, null);
  }

  /** The same with a timeout. */
  public int waitForInSync(String topic, int partition, int replicas, Duration timeout) {
    return waitForLeader(topic, partition, null, replicas, timeout);
  }

  private Group waitForGroup(String group, Integer members, boolean caughtUp, Duration timeout) {
    Object[] fields = {
      "group", group, "members", members, "caught_up", caughtUp, "timeout_ms", millis(timeout)
    };
    return Group.parse(call("wait-for-group", fields).get("group"));
  }

  private int waitForLeader(
      String topic, int partition, Integer otherThan, Integer inSync, Duration timeout) {
    Map<String, Object> fields = Json.fields("topic", topic, "partition", partition);
    fields.putAll(
        Json.fields("other_than", otherThan, "in_sync", inSync, "timeout_ms", millis(timeout)));
    return new Json(request("wait-for-leader", fields)).integer("leader");
  }

  private static Long millis(Duration time) {
    return time == null ? null : time.toMillis();
  }

  // Faults

  private Fault fault(String command, Object... namesAndValues) {
    return new Fault(this, call(command, namesAndValues));
  }

  /** Ends a broker like kill -9. */
  public Fault kill(int broker) {
    return fault("kill", "broker", broker);
  }

  /** Shuts a broker down cleanly. */
  public Fault stopBroker(int broker) {
    return fault("stop", "broker", broker);
  }

  /** Pauses a broker like SIGSTOP. */
  public Fault pause(int broker) {
    return fault("pause", "broker", broker);
  }

  /** Loses all packets of a broker's host. */
  public Fault blackHole(int broker) {
    return fault("black-hole", "broker", broker);
  }

  /** Blocks the network between two brokers. */
  public Fault partition(int a, int b) {
    return fault("partition", "a", a, "b", b);
  }

  /** Loses the data from one broker to another. */
  public Fault partitionOneWay(int from, int to) {
    return fault("partition", "a", from, "b", to, "one_way", true);
  }

  /** Blocks the network between clients and a broker. */
  public Fault partitionClients(int broker) {
    return fault("partition-clients", "broker", broker);
  }

  /** Delays all that a broker receives. */
  public Fault delay(int broker, Duration delay) {
    return fault("delay", "broker", broker, "ms", delay.toMillis());
  }

  /** Limits the bandwidth of a broker. */
  public Fault throttle(int broker, long bytesPerSecond) {
    return fault("throttle", "broker", broker, "bytes_per_second", bytesPerSecond);
  }

  /** Delays each write to a broker's disk. */
  public Fault slowDisk(int broker, Duration delay) {
    return fault("slow-disk", "broker", broker, "ms", delay.toMillis());
  }

  /** Fails each write to a broker's disk. */
  public Fault diskFull(int broker) {
    return fault("disk-full", "broker", broker);
  }

  /** Fails each fsync of a broker. The cluster needs the option {@code --fsync=every-batch}. */
  public Fault fsyncFails(int broker) {
    return fault("fsync-fails", "broker", broker);
  }

  /** Sets a broker's clock ahead, or back if the skew is negative. */
  public Fault clockSkew(int broker, Duration skew) {
    return fault("clock-skew", "broker", broker, "ms", skew.toMillis());
  }

  /** Handles no request of a client, as after its crash. */
  public Fault cutClient(String clientId) {
    return fault("cut-client", "client_id", clientId);
  }

  /** Makes the schema registry unreachable: its requests and new connections hang. */
  public Fault blackHoleSchemaRegistry() {
    return fault("black-hole-schema-registry");
  }

  /** Delays each request to the schema registry. */
  public Fault delaySchemaRegistry(Duration delay) {
    return fault("delay-schema-registry", "ms", delay.toMillis());
  }

  /**
   * Changes the result of the selected requests.
   *
   * @param action {@code error=NAME}, {@code delay=MS}, {@code lose-request}, {@code
   *     lose-response}, {@code disconnect} or {@code disconnect-after-handling}
   */
  public Fault intercept(Intercept requests, String action) {
    Map<String, Object> fields = Json.fields("action", action);
    fields.putAll(requests.fields);
    return new Fault(this, new Json(request("intercept", fields)));
  }

  /** Starts a killed or stopped broker, with its data and its port. */
  public void restart(int broker) {
    call("restart", "broker", broker);
  }

  /** Resumes a paused broker. */
  public void resume(int broker) {
    call("resume", "broker", broker);
  }

  /** Ends all faults. Does not restart or resume a broker. */
  public void heal() {
    call("heal");
  }

  /** Ends the faults of one broker. Does not restart or resume it. */
  public void heal(int broker) {
    call("heal", "broker", broker);
  }

  /** Removes the members of a client from their groups, and returns their number. */
  public int expireClient(String clientId) {
    return call("expire-client", "client_id", clientId).integer("members");
  }

  // Scenarios and the report

  /** Returns the names of all scenarios, with their descriptions. */
  public Map<String, String> scenarios() {
    Map<String, String> scenarios = new LinkedHashMap<>();
    for (Json one : call("scenarios").list("scenarios", one -> one)) {
      scenarios.put(one.text("name"), one.text("description"));
    }
    return scenarios;
  }

  /** Plays a scenario against the clients of a topic, like {@link #play(Play)}. */
  public PlayedScenario play(String scenario, String topic) {
    return play(Play.scenario(scenario).topic(topic));
  }

  /**
   * Waits for a client at work, plays a scenario against it, heals, and waits until it works again.
   * Throws if the scenario meets no client.
   */
  public PlayedScenario play(Play play) {
    return await(playAsync(play));
  }

  /**
   * Like {@link #play(Play)}, but returns at once. Keep a client at work until the result is done,
   * and then join it.
   */
  public CompletableFuture<PlayedScenario> playAsync(Play play) {
    // The caller's callbacks must not run in the thread that reads the responses.
    return process().send("play", play.fields).handleAsync(KafkaCluster::played);
  }

  private static PlayedScenario played(Json json, Throwable error) {
    if (error != null) {
      throw (ClusterException) error;
    } else if (json.text("not_tested") != null) {
      throw new ClusterException(
          "not-tested", json.text("scenario") + " was not tested: " + json.text("not_tested"));
    }
    return new PlayedScenario(json.text("scenario"), json.number("seed"));
  }

  /** Returns the findings since the start. */
  public Report report() {
    return report(Report.demands());
  }

  /** The same with further demands. */
  public Report report(Report.Demands demands) {
    return Report.parse(new Json(request("report", demands.fields)));
  }
}
