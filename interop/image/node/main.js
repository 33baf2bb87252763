// Starts the image with the Kafka module of Testcontainers for Node, in both of its modes, and with its listener for SASL and TLS.
import assert from "node:assert";
import fs from "node:fs";

import { KafkaContainer } from "@testcontainers/kafka";
import { Kafka, logLevel } from "kafkajs";

// `keys` is a folder with a key store and its certificate.
const [image, imageWithVersion8, keys] = process.argv.slice(2);
const SECURE_PORT = 9096;

async function produceAndConsume(settings) {
  const kafka = new Kafka({ ...settings, logLevel: logLevel.NOTHING });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: "created" }] });
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  const value = await new Promise((resolve, reject) => {
    consumer.run({ eachMessage: async ({ message }) => resolve(String(message.value)) }).catch(reject);
  });
  await consumer.disconnect();
  assert.equal(value, "created");
}

for (const [mode, name] of [["ZooKeeper", image], ["KRaft", imageWithVersion8]]) {
  for (const isSecured of [false, true]) {
    const container = new KafkaContainer(name);
    if (isSecured) {
      container.withSaslSslListener({
        port: SECURE_PORT,
        sasl: { mechanism: "SCRAM-SHA-512", user: { name: "ada", password: "secret" } },
        keystore: { content: fs.readFileSync(`${keys}/broker.p12`), passphrase: "changeit" },
      });
    }
    const started = await container.start();
    try {
      const brokers = [`${started.getHost()}:${started.getMappedPort(isSecured ? SECURE_PORT : 9093)}`];
      const login = {
        ssl: { ca: fs.readFileSync(`${keys}/broker.pem`) },
        sasl: { mechanism: "scram-sha-512", username: "ada", password: "secret" },
      };
      await produceAndConsume({ brokers, ...(isSecured && login) });
    } finally {
      await started.stop();
    }
    console.log(`${mode}${isSecured ? " with SASL and TLS" : ""}: passed`);
  }
}
