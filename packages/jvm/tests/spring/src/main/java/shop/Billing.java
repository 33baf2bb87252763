package shop;

import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/** Writes an invoice for each order. */
@SpringBootApplication
class Billing {
  private final KafkaTemplate<String, String> template;

  Billing(KafkaTemplate<String, String> template) {
    this.template = template;
  }

  @KafkaListener(topics = "orders", groupId = "billing", properties = "auto.offset.reset=earliest")
  void bill(ConsumerRecord<String, String> order) {
    template.send("invoices", order.key(), "invoice for " + order.value()).join();
  }
}
