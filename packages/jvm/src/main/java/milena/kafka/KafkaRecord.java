package milena.kafka;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;

/** A record in a topic. Its key and its value can be null. */
public record KafkaRecord(
    int partition, long offset, Instant timestamp, byte[] key, byte[] value, List<Header> headers) {

  /** A header. Its value can be null. */
  public record Header(String key, byte[] value) {
    /** Returns the value as UTF-8, or null. */
    public String valueAsString() {
      return text(value);
    }

    @Override
    public boolean equals(Object other) {
      return other instanceof Header that
          && key.equals(that.key)
          && Arrays.equals(value, that.value);
    }

    @Override
    public int hashCode() {
      return key.hashCode();
    }
  }

  /** Returns the key as UTF-8, or null. */
  public String keyAsString() {
    return text(key);
  }

  /** Returns the value as UTF-8, or null. */
  public String valueAsString() {
    return text(value);
  }

  /** Compares the content of the arrays, which a record does not do by itself. */
  @Override
  public boolean equals(Object other) {
    return other instanceof KafkaRecord that
        && partition == that.partition
        && offset == that.offset
        && timestamp.equals(that.timestamp)
        && Arrays.equals(key, that.key)
        && Arrays.equals(value, that.value)
        && headers.equals(that.headers);
  }

  @Override
  public int hashCode() {
    return Objects.hash(partition, offset, timestamp);
  }

  @Override
  public String toString() {
    return partition + "@" + offset + " " + keyAsString() + ": " + valueAsString();
  }

  static KafkaRecord parse(Json json) {
    return new KafkaRecord(
        json.integer("partition"),
        json.number("offset"),
        Instant.ofEpochMilli(json.number("timestamp")),
        json.bytes("key"),
        json.bytes("value"),
        json.list("headers", header -> new Header(header.text("key"), header.bytes("value"))));
  }

  private static String text(byte[] bytes) {
    return bytes == null ? null : new String(bytes, UTF_8);
  }
}
