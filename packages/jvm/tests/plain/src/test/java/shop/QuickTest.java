package shop;

import static java.time.Duration.ofMillis;
import static java.time.Duration.ofSeconds;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.net.http.HttpTimeoutException;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import milena.kafka.ClusterException;
import milena.kafka.Fault;
import milena.kafka.Group;
import milena.kafka.Intercept;
import milena.kafka.KafkaCluster;
import milena.kafka.KafkaExtension;
import milena.kafka.KafkaRecord;
import milena.kafka.NewRecord;
import milena.kafka.Play;
import milena.kafka.Report;
import milena.kafka.WithKafka;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.condition.DisabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.junit.platform.launcher.listeners.TestExecutionSummary;

/** All operations, the extension and bad input, with one client. */
@Timeout(300)
class QuickTest {
  private static final String LOG = ".*The end of the brokers' log.*the broker is ready";

  @Test
  @WithKafka(topics = "orders:1")
  void orderSurvivesItsLeader(KafkaCluster kafka) throws Exception {
    var text = new StringSerializer();
    try (var producer = new KafkaProducer<>(kafka.getClientProperties(), text, text)) {
      producer.send(new ProducerRecord<>("orders", "before")).get();
      kafka.waitForInSync("orders", 0, 3, ofSeconds(120));
      int leader = kafka.leader("orders", 0);
      try (Fault crash = kafka.kill(leader)) {
        producer.send(new ProducerRecord<>("orders", "after")).get();
        assertNotEquals(leader, kafka.waitForLeaderOtherThan("orders", 0, leader));
        var orders = kafka.waitForRecords("orders", 2).stream().map(KafkaRecord::valueAsString);
        assertEquals(List.of("before", "after"), orders.toList());
      }
    }
    kafka.waitForInSync("orders", 0, 3, ofSeconds(120));
    kafka.report().assertClean();
  }

  @Test
  @WithKafka(
      brokers = 1,
      topics = "orders:1",
      secured = true,
      properties = "group.initial.rebalance.delay.ms=0")
  void groupOnASecuredCluster(KafkaCluster kafka) {
    assertTrue(kafka.getAdminProperties().get("sasl.jaas.config").toString().contains("\"admin\""));
    assertTrue(kafka.getCaPem().orElseThrow().startsWith("-----BEGIN CERTIFICATE-----\n"));
    kafka.produce("orders", null, "a");
    Map<String, Object> settings = kafka.getClientProperties();
    settings.putAll(
        Map.of("group.id", "billing", "client.id", "billing-1", "auto.offset.reset", "earliest"));
    try (var consumer =
        new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("orders"));
      assertEquals("a", consumer.poll(ofSeconds(120)).iterator().next().value());
      consumer.commitSync();
      Group.Member member = kafka.waitForMembers("billing", 1).members().get(0);
      assertEquals(List.of(new Group.Assignment("orders", 0)), member.partitions());
      assertEquals(
          List.of(new Group.Offset("orders", 0, 1L, 1, true)),
          kafka.waitForCaughtUp("billing").offsets());
      assertEquals(1, kafka.waitForCaughtUp("billing", 1).members().size());
    }
    assertEquals("billing", kafka.group("billing").id());
    assertEquals(List.of("billing"), kafka.groups());
    assertEquals(0, kafka.expireClient("billing-2"));
  }

  @Test
  @WithKafka(brokers = 1)
  void recordsKeepAllTheirParts(KafkaCluster kafka) {
    kafka.createTopic("bytes", 2, 1, Map.of("retention.ms", "-1"));
    byte[] value = {0, -1};
    String name = "é\"\\\n\u0001🍎";
    NewRecord written =
        NewRecord.ofBytes(null, value)
            .header(name, "é")
            .partition(1)
            .timestamp(Instant.ofEpochMilli(7));
    assertEquals(
        List.of(new KafkaCluster.Position(1, 0)), kafka.produceRecords("bytes", List.of(written)));
    KafkaRecord read = kafka.recordsWithUncommitted("bytes").get(0);
    assertEquals(List.of(read), kafka.waitForRecords("bytes", 1));
    assertNull(read.key());
    assertArrayEquals(value, read.value());
    assertEquals(7, read.timestamp().toEpochMilli());
    assertEquals(name, read.headers().get(0).key());
    assertEquals("é", read.headers().get(0).valueAsString());
    assertEquals(List.of(1), kafka.partitions("bytes").get(1).isr());
  }

  @Test
  @WithKafka(topics = "orders:1")
  void eachFaultReachesTheCluster(KafkaCluster kafka) {
    check(kafka, kafka.partition(2, 3), "command=partition a=2 b=3 one_way=false");
    check(kafka, kafka.partitionOneWay(2, 3), "command=partition a=2 b=3 one_way=true");
    check(kafka, kafka.partitionClients(2), "command=partition-clients broker=2");
    check(kafka, kafka.delay(2, ofMillis(10)), "command=delay broker=2 ms=10");
    check(kafka, kafka.throttle(2, 9999), "command=throttle broker=2 bytes_per_second=9999");
    check(kafka, kafka.slowDisk(2, ofMillis(10)), "command=slow-disk broker=2 ms=10");
    check(kafka, kafka.clockSkew(2, ofSeconds(-1)), "command=clock-skew broker=2 ms=-1000");
    check(kafka, kafka.cutClient("c"), "command=cut-client client_id=c");
    Intercept some =
        Intercept.on("Produce")
            .clientId("c")
            .broker(2)
            .topic("orders")
            .fraction(0.5)
            .times(3)
            .includeInterBroker();
    check(
        kafka,
        kafka.intercept(some, "disconnect"),
        "client_id=c broker=2 topic=orders fraction=0.5 times=3 include_inter_broker=true");
    check(kafka, kafka.stopBroker(2), "command=stop broker=2");
    check(kafka, kafka.pause(2), "command=pause broker=2");
    check(kafka, kafka.blackHole(2), "command=black-hole broker=2");
    check(kafka, kafka.diskFull(2), "command=disk-full broker=2");
    check(kafka, kafka.fsyncFails(2), "command=fsync-fails broker=2");
    kafka.kill(3);
    kafka.restart(3);
    kafka.pause(3);
    kafka.resume(3);
    assertEquals(0, kafka.cutClient("c").hits());
    kafka.heal();
    assertTrue(faults(kafka).stream().allMatch(fault -> fault.get("ended_at") != null));
  }

  @Test
  @WithKafka(brokers = 1, schemaRegistry = true)
  void schemaRegistryHasFaults(KafkaCluster kafka) throws Exception {
    var http = HttpClient.newHttpClient();
    var url = URI.create(kafka.getSchemaRegistryUrl() + "/subjects/orders-value/versions");
    var schema = BodyPublishers.ofString("{\"schema\": \"\\\"string\\\"\"}");
    var register = HttpRequest.newBuilder(url).header("Content-Type", "application/json");
    http.send(register.POST(schema).build(), BodyHandlers.discarding());
    var impatient = HttpRequest.newBuilder(url).timeout(ofMillis(200)).build();
    Executable request = () -> http.send(impatient, BodyHandlers.discarding());
    try (Fault fault = kafka.blackHoleSchemaRegistry()) {
      assertThrows(HttpTimeoutException.class, request);
    }
    try (Fault fault = kafka.delaySchemaRegistry(ofSeconds(600))) {
      assertThrows(HttpTimeoutException.class, request);
    }
    var versions = http.send(HttpRequest.newBuilder(url).build(), BodyHandlers.ofString());
    assertEquals("[1]", versions.body());
  }

  @Test
  @WithKafka(topics = "orders:1")
  void scenarioWithoutAClientDoesNotPass(KafkaCluster kafka) {
    assertTrue(kafka.scenarios().containsKey("outage"));
    Play play =
        Play.scenario("outage").topic("orders").seed(7).hold(ofSeconds(1)).timeout(ofMillis(10));
    assertFails("outage was not tested", () -> kafka.play(play));
    Report report =
        kafka.report(
            Report.demands().expectKeys("orders", "orders").exactlyOnce().maxStall(ofSeconds(1)));
    assertEquals("not-tested", report.findings().get(0).kind());
    assertMatches("seed 7", assertThrows(AssertionError.class, report::assertClean));
  }

  @Test
  @WithKafka(brokers = 1, topics = "orders:1")
  void errorsNameTheirCause(KafkaCluster kafka) throws InterruptedException {
    waitForLog(kafka);
    assertFails("timed out.*orders" + LOG, () -> kafka.waitForRecords("orders", 1, ofMillis(10)));
    assertFails("unknown broker 9", () -> kafka.kill(9));
    assertFails(
        "exit code.*num.partitions",
        new KafkaCluster().withProperty("num.partitions", "many")::start);
    assertStartFails("os.arch", "s390x", "no command for this platform.*s390x");
  }

  @Test
  void deathFailsWaitsAndStop() {
    KafkaCluster kafka = new KafkaCluster().withBrokers(1).start();
    var play = kafka.playAsync(Play.scenario("outage").timeout(ofSeconds(600)));
    ProcessHandle.of(kafka.pid()).orElseThrow().destroyForcibly();
    assertMatches("has ended with" + LOG, assertThrows(RuntimeException.class, play::join));
    assertFails("has ended with" + LOG, kafka::groups);
    assertFails("has ended with" + LOG, kafka::stop);
  }

  @Test
  @DisabledOnOs(OS.WINDOWS)
  void wrongCommandIsRefused() {
    String fakes = System.getenv("FAKES");
    assertStartFails("milena.bin", fakes + "/other-version", "has version 0.0.1");
    assertStartFails("milena.bin", fakes + "/other-program", "wrote Usage");
    assertStartFails("milena.bin", fakes + "/missing", "cannot run");
    assertStartFails("milena.dir", fakes + "/other-version", "cannot unpack.*milena.dir");
  }

  @Test
  void staticFieldsShareAClusterAndOthersDoNot() {
    for (Class<?> tests : List.of(Shared.class, NotShared.class)) {
      TestExecutionSummary summary = run(tests);
      assertEquals(
          List.of(), summary.getFailures().stream().map(one -> one.getException()).toList());
      assertEquals(2, summary.getTestsSucceededCount());
    }
    assertFalse(Shared.kafka.isRunning() || Shared.extension.cluster().isRunning());
  }

  @Test
  void subclassesShareTheClustersOfTheirBaseClass() {
    assertEquals(1, run(FirstSubclass.class).getTestsSucceededCount());
    assertEquals(1, run(SecondSubclass.class).getTestsSucceededCount());
    assertEquals(2, Base.kafka.records("orders").size());
    assertEquals(2, Base.extension.cluster().records("orders").size());
    assertMatches("other options", run(OtherOptions.class).getFailures().get(0).getException());
  }

  @Test
  @WithKafka(brokers = 1)
  void portInListenersIsTried(KafkaCluster other) {
    String taken = other.getBootstrapServers();
    assertFails(
        taken,
        new KafkaCluster().withBrokers(1).withProperty("listeners", "PLAINTEXT://" + taken)::start);
  }

  @Test
  void failedTestShowsTheLog() {
    assertMatches(LOG, run(Failing.class).getFailures().get(0).getException().getSuppressed()[0]);
  }

  @Test
  void deathFailsATestThatDoesNotNoticeIt() {
    Throwable error = run(Dying.class).getFailures().get(0).getException();
    assertMatches("has ended with" + LOG, error);
  }

  @Test
  void staticFieldWithAnotherClusterIsRefused() {
    assertMatches(
        "on none of its methods", run(Misplaced.class).getFailures().get(0).getException());
    try (KafkaCluster other = new KafkaCluster().withBrokers(1).start()) {
      Misplaced.kafka = other;
      assertMatches("another test class", run(Misplaced.class).getFailures().get(0).getException());
    }
  }

  @WithKafka(brokers = 1, topics = "orders:1")
  abstract static class Base {
    @RegisterExtension
    static KafkaExtension extension =
        new KafkaExtension(new KafkaCluster().withBrokers(1).withTopic("orders", 1));

    static KafkaCluster kafka;

    @Test
    void leavesARecordAndAFault() {
      for (KafkaCluster cluster : List.of(kafka, extension.cluster())) {
        cluster.produce("orders", "ada", "tea");
        cluster.pause(1);
      }
    }
  }

  static class FirstSubclass extends Base {}

  static class SecondSubclass extends Base {}

  @WithKafka(brokers = 2)
  static class OtherOptions extends Base {}

  @WithKafka(brokers = 1)
  static class Misplaced {
    static KafkaCluster kafka;

    @Test
    @WithKafka(secured = true)
    void wouldUseThePlainCluster() {}
  }

  @WithKafka(brokers = 1, topics = "orders:1")
  static class Shared {
    @RegisterExtension
    static KafkaExtension extension =
        new KafkaExtension(new KafkaCluster().withBrokers(1).withTopic("orders", 1));

    static KafkaCluster kafka;

    @RepeatedTest(2)
    void offsetsGrow(RepetitionInfo run, KafkaCluster parameter) {
      assertEquals(kafka, parameter);
      assertEquals(run.getCurrentRepetition() - 1, kafka.produce("orders", "a", "b").offset());
      assertEquals(
          run.getCurrentRepetition() - 1, extension.cluster().produce("orders", "a", "b").offset());
      kafka.createTopic("scratch", 1);
      kafka.kill(1);
      extension.cluster().pause(1);
    }

    @AfterEach
    void cleanUpNeedsTheBroker() {
      kafka.deleteTopic("scratch");
    }
  }

  @WithKafka(brokers = 1, topics = "orders:1")
  static class NotShared {
    @RegisterExtension
    KafkaExtension extension =
        new KafkaExtension(new KafkaCluster().withBrokers(1).withTopic("orders", 1));

    KafkaCluster kafka;

    @RepeatedTest(2)
    void topicIsEmpty() {
      assertEquals(0, kafka.produce("orders", "a", "b").offset());
      assertEquals(0, extension.cluster().produce("orders", "a", "b").offset());
    }
  }

  @WithKafka(brokers = 1)
  static class Failing {
    @Test
    void fails(KafkaCluster kafka) throws InterruptedException {
      waitForLog(kafka);
      assertEquals(List.of("billing"), kafka.groups());
    }
  }

  @WithKafka(brokers = 1)
  static class Dying {
    @Test
    void killsTheProcess(KafkaCluster kafka) {
      ProcessHandle process = ProcessHandle.of(kafka.pid()).orElseThrow();
      process.destroyForcibly();
      process.onExit().join();
    }
  }

  /** Another thread reads the log, and can be late. */
  private static void waitForLog(KafkaCluster kafka) throws InterruptedException {
    while (!kafka.getLogs().contains("the broker is ready")) {
      Thread.sleep(10);
    }
  }

  private static TestExecutionSummary run(Class<?> tests) {
    var listener = new SummaryGeneratingListener();
    LauncherFactory.create()
        .execute(
            LauncherDiscoveryRequestBuilder.request().selectors(selectClass(tests)).build(),
            listener);
    return listener.getSummary();
  }

  private static void check(KafkaCluster kafka, Fault fault, String fields) {
    try (fault) {
      List<Map<String, Object>> faults = faults(kafka);
      var last = faults.get(faults.size() - 1).entrySet().stream().map(Object::toString).toList();
      assertTrue(last.containsAll(List.of((fields + " ended_at=null").split(" "))), last::toString);
    }
  }

  @SuppressWarnings("unchecked")
  private static List<Map<String, Object>> faults(KafkaCluster kafka) {
    return (List<Map<String, Object>>) kafka.request("status", Map.of()).get("faults");
  }

  private static void assertStartFails(String property, String value, String cause) {
    var before = new HashMap<>(System.getProperties());
    System.setProperty(property, value);
    try {
      assertFails(cause, new KafkaCluster()::start);
    } finally {
      System.clearProperty(property);
      System.getProperties().putAll(before);
    }
  }

  private static void assertFails(String cause, Executable call) {
    assertMatches(cause, assertThrows(ClusterException.class, call));
  }

  private static void assertMatches(String pattern, Throwable error) {
    assertTrue(error.getMessage().matches("(?s).*" + pattern + ".*"), error::toString);
  }
}
