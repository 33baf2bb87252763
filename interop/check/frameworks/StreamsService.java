import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Produced;

/** Copies orders, or counts their words with the argument `word-count`. The argument `exactly-once` turns transactions on. */
public class StreamsService {
    public static void main(String[] args) {
        var builder = new StreamsBuilder();
        var orders = builder.<String, String>stream("orders");
        if (List.of(args).contains("word-count")) {
            orders.flatMapValues(order -> List.of(order.replaceAll(".*\"words\": \"|\"}", "").split(" ")))
                .groupBy((key, word) -> word).count().toStream().to("invoices", Produced.valueSerde(Serdes.Long()));
        } else {
            orders.to("invoices");
        }
        var settings = new HashMap<String, Object>(Map.of(
            "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"), "application.id", "copy",
            "state.dir", System.getenv("MILENA_RUN_DIR"),
            "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
        if (List.of(args).contains("exactly-once")) {
            settings.put("processing.guarantee", "exactly_once_v2");
        }
        var streams = new KafkaStreams(builder.build(), new StreamsConfig(settings));
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
