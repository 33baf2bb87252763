import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;

/** Counts numbers by their last digit, through a repartition topic and RocksDB. Without a cache, each number yields one record. */
public class Streams {
    public static void main(String[] args) {
        var builder = new StreamsBuilder();
        builder.<String, String>stream("in").groupBy((key, number) -> number.substring(number.length() - 1)).count()
            .toStream().mapValues((digit, count) -> digit + ":" + count).to("out");
        new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
            "bootstrap.servers", args[0], "application.id", "count", "processing.guarantee", "exactly_once_v2",
            "state.dir", "state", "statestore.cache.max.bytes", 0,
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class))).start();
    }
}
