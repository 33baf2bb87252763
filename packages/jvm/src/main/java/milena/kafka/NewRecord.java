package milena.kafka;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** A record to produce. Text is written as UTF-8. A key or a value can be null. */
public final class NewRecord {
  private final List<Object> headers = new ArrayList<>();
  final Map<String, Object> fields = Json.fields("headers", headers);

  private NewRecord(byte[] key, byte[] value) {
    fields.putAll(Json.fields("key", key, "value", value));
  }

  /** Returns a record with text. */
  public static NewRecord of(String key, String value) {
    return new NewRecord(bytes(key), bytes(value));
  }

  /** Returns a record with bytes. */
  public static NewRecord ofBytes(byte[] key, byte[] value) {
    return new NewRecord(key, value);
  }

  /** Adds a header with text. */
  public NewRecord header(String key, String value) {
    return header(key, bytes(value));
  }

  /** Adds a header with bytes. */
  public NewRecord header(String key, byte[] value) {
    headers.add(Json.fields("key", key, "value", value));
    return this;
  }

  /** Sets the partition. By default the key decides, as in Java's producer. */
  public NewRecord partition(int partition) {
    fields.put("partition", partition);
    return this;
  }

  /** Sets the timestamp. The default is the current time. */
  public NewRecord timestamp(Instant timestamp) {
    fields.put("timestamp", timestamp.toEpochMilli());
    return this;
  }

  private static byte[] bytes(String text) {
    return text == null ? null : text.getBytes(UTF_8);
  }
}
