import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

/** Copies records in a mini cluster. The job throws once, and restarts from its last checkpoint. */
public class Flink {
    static volatile boolean hasThrown;

    static String failOnce(String number) {
        if (!hasThrown && number.equals("4000")) {
            hasThrown = true;
            throw new IllegalStateException("planned failure");
        }
        return number;
    }

    public static void main(String[] args) throws Exception {
        var text = new SimpleStringSchema();
        var source = KafkaSource.<String>builder().setBootstrapServers(args[0]).setGroupId("copy").setTopics("in")
            .setValueOnlyDeserializer(text).build();
        var sink = KafkaSink.<String>builder().setBootstrapServers(args[0])
            .setRecordSerializer(KafkaRecordSerializationSchema.builder().setTopic("out")
                .setKeySerializationSchema(text).setValueSerializationSchema(text).build())
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE).setTransactionalIdPrefix("copy")
            // Flink's default, one hour, is above the default of transaction.max.timeout.ms, as in Kafka.
            .setProperty("transaction.timeout.ms", "600000").build();
        var job = StreamExecutionEnvironment.createLocalEnvironment(2).enableCheckpointing(500);
        job.fromSource(source, WatermarkStrategy.noWatermarks(), "in").map(Flink::failOnce).sinkTo(sink);
        job.execute();
    }
}
