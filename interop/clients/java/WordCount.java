import java.util.*;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;

/** The word count of Kafka Streams: WordCount.java BOOTSTRAP INPUT OUTPUT STATE_FOLDER. The program ends with its input. */
public class WordCount {
    public static void main(String[] arguments) throws Exception {
        var builder = new StreamsBuilder();
        builder.<String, String>stream(arguments[1])
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word)
            .count()
            .toStream()
            .mapValues(count -> count.toString())
            .to(arguments[2]);
        // Without a cache, each word of the input gives one record of output.
        var streams = new KafkaStreams(builder.build(), new StreamsConfig(Map.of(
            "bootstrap.servers", arguments[0], "application.id", "word-count", "processing.guarantee", "exactly_once_v2",
            "replication.factor", 3, "state.dir", arguments[3], "statestore.cache.max.bytes", 0, "consumer.session.timeout.ms", 10000,
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class)));
        streams.setStateListener((state, previous) -> {
            if (state == KafkaStreams.State.ERROR) {
                System.exit(1);
            }
        });
        streams.start();
        System.in.readAllBytes();
        System.exit(0);
    }
}
