package milena.kafka;

import java.util.Map;

/** Selects requests for {@link KafkaCluster#intercept}. */
public final class Intercept {
  final Map<String, Object> fields;

  private Intercept(String api) {
    fields = Json.fields("api", api);
  }

  /** Selects the requests of an API with Kafka's name, such as {@code Produce}. */
  public static Intercept on(String api) {
    return new Intercept(api);
  }

  /** Only the requests of this client. */
  public Intercept clientId(String clientId) {
    return with("client_id", clientId);
  }

  /** Only the requests to this broker. */
  public Intercept broker(int broker) {
    return with("broker", broker);
  }

  /** Only the requests for this topic. */
  public Intercept topic(String topic) {
    return with("topic", topic);
  }

  /** Only this fraction of the requests, between 0 and 1. */
  public Intercept fraction(double fraction) {
    return with("fraction", fraction);
  }

  /** Only the first requests. */
  public Intercept times(int times) {
    return with("times", times);
  }

  /** Also the requests between brokers. */
  public Intercept includeInterBroker() {
    return with("include_inter_broker", true);
  }

  private Intercept with(String name, Object value) {
    fields.put(name, value);
    return this;
  }
}
