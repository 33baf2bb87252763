import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.transaction.KafkaTransactionManager;

/** Copies records in transactions. The listener throws once, after it has sent its batch. */
@EnableKafka
public class Spring {
    static String bootstrap;
    final KafkaTemplate<String, String> template = new KafkaTemplate<>(new DefaultKafkaProducerFactory<>(
        Map.of("bootstrap.servers", bootstrap, "transactional.id", "copy-"), new StringSerializer(), new StringSerializer()));
    boolean hasThrown;

    @Bean
    ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
        var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
        factory.setConsumerFactory(new DefaultKafkaConsumerFactory<>(
            Map.of("bootstrap.servers", bootstrap, "auto.offset.reset", "earliest", "isolation.level", "read_committed"),
            new StringDeserializer(), new StringDeserializer()));
        factory.getContainerProperties().setKafkaAwareTransactionManager(new KafkaTransactionManager<>(template.getProducerFactory()));
        return factory;
    }

    @KafkaListener(id = "copy", topics = "in", batch = "true")
    void copy(List<String> numbers) {
        numbers.forEach(number -> template.send("out", number, number));
        if (!hasThrown && numbers.contains("4000")) {
            hasThrown = true;
            template.flush();
            throw new IllegalStateException("planned failure");
        }
    }

    public static void main(String[] args) {
        bootstrap = args[0];
        new AnnotationConfigApplicationContext(Spring.class);
    }
}
