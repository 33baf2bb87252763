const { Kafka } = require("kafkajs");

async function main() {
  const kafka = new Kafka({ brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(",") });
  const [producer, consumer] = [kafka.producer(), kafka.consumer({ groupId: "copy" })];
  await Promise.all([producer.connect(), consumer.connect()]);
  await consumer.subscribe({ topic: "orders" });
  await consumer.run({
    eachMessage: ({ message: { key, value } }) => producer.send({ topic: "invoices", messages: [{ key, value }] }),
  });
}

main();
