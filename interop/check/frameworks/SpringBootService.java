import java.net.URI;
import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.util.backoff.FixedBackOff;

/** Inserts an invoice for each order. It has Spring's default error handler, unless it is started with --handler=unlimited-retries. */
@EnableAutoConfiguration
public class SpringBootService {
    private static final String INSERT =
        "insert into invoices select id, amount from json_to_record(?::json) as fields (id text, amount int) on conflict do nothing";

    private final JdbcTemplate db;

    SpringBootService(JdbcTemplate db) {
        this.db = db;
    }

    @KafkaListener(topics = "orders", groupId = "billing")
    void store(String order) {
        db.update(INSERT, order);
    }

    @Bean
    @ConditionalOnProperty(name = "handler", havingValue = "unlimited-retries")
    static DefaultErrorHandler errorHandler() {
        return new DefaultErrorHandler(new FixedBackOff(500, FixedBackOff.UNLIMITED_ATTEMPTS));
    }

    public static void main(String[] args) {
        URI database = URI.create(System.getenv("DATABASE_URL"));
        SpringApplication application = new SpringApplication(SpringBootService.class);
        application.setDefaultProperties(Map.of(
            "spring.kafka.bootstrap-servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
            "spring.kafka.consumer.auto-offset-reset", "earliest",
            "spring.datasource.url", "jdbc:postgresql://" + database.getHost() + ":" + database.getPort() + database.getPath(),
            "spring.datasource.username", database.getUserInfo()));
        application.run(args);
    }
}
