package milena.kafka;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/**
 * What each client has lost, doubled or waited for.
 *
 * @param verdict {@code passed}, {@code slow}, {@code not-tested}, {@code incomplete} or {@code
 *     failed}
 * @param details the whole report of the control protocol
 */
public record Report(
    boolean isClean,
    String verdict,
    String text,
    List<Finding> findings,
    Map<String, Object> details) {

  /**
   * One finding. Its cause and its advice can be null.
   *
   * @param kind {@code lost}, {@code skipped}, {@code missing}, {@code duplicated}, {@code
   *     stalled}, {@code left-open} or {@code not-tested}
   * @param count records or keys, but milliseconds for a stall and for what was left open
   */
  public record Finding(
      String kind, boolean fails, long count, String summary, String cause, String advice) {}

  /** Further demands. Without them, only lost and skipped records fail a report. */
  public static final class Demands {
    private final List<String> keys = new ArrayList<>();
    final Map<String, Object> fields = Json.fields("expect_keys", keys);

    private Demands() {}

    /** Each key of the input topic must reach the output topic. */
    public Demands expectKeys(String input, String output) {
      keys.add(input + ":" + output);
      return this;
    }

    /**
     * No record may be written twice. Output that a service writes again after it has reprocessed
     * its input is seen only with {@link #expectKeys}.
     */
    public Demands exactlyOnce() {
      fields.put("exactly_once", true);
      return this;
    }

    /**
     * No client may stall for longer. Only pauses that end count, so a consumer that hangs for good
     * passes: call {@link KafkaCluster#waitForCaughtUp(String, int)} before the report.
     */
    public Demands maxStall(Duration limit) {
      fields.put("max_stall_ms", limit.toMillis());
      return this;
    }
  }

  /** Starts the demands for {@link KafkaCluster#report(Demands)}. */
  public static Demands demands() {
    return new Demands();
  }

  /** Fails the test with the text of the report, unless it is clean. */
  public void assertClean() {
    if (!isClean) {
      throw new AssertionError(text);
    }
  }

  @Override
  public String toString() {
    return text;
  }

  static Report parse(Json json) {
    Json details = json.get("report");
    return new Report(
        json.flag("is_clean"),
        details.text("verdict"),
        json.text("text"),
        details.list("findings", Report::finding),
        details.map());
  }

  private static Finding finding(Json json) {
    return new Finding(
        json.text("kind"),
        json.flag("fails"),
        json.number("count"),
        json.text("summary"),
        json.text("cause"),
        json.text("advice"));
  }
}
