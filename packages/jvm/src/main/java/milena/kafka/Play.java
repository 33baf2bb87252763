package milena.kafka;

import java.time.Duration;
import java.util.Map;

/** A scenario with its options, for {@link KafkaCluster#play(Play)}. */
public final class Play {
  final Map<String, Object> fields;

  private Play(String scenario) {
    fields = Json.fields("scenario", scenario);
  }

  /** Selects a scenario, such as {@code dead-host}. */
  public static Play scenario(String name) {
    return new Play(name);
  }

  /** Aims at the clients of this topic, and not at those of all topics. */
  public Play topic(String topic) {
    return with("topic", topic);
  }

  /** Repeats the choices of an earlier play. */
  public Play seed(long seed) {
    return with("seed", seed);
  }

  /** Limits the time of the fault. */
  public Play hold(Duration limit) {
    return with("hold_ms", limit.toMillis());
  }

  /** Limits each wait for the client. The default is 90 s. */
  public Play timeout(Duration limit) {
    return with("timeout_ms", limit.toMillis());
  }

  private Play with(String name, Object value) {
    fields.put(name, value);
    return this;
  }
}
