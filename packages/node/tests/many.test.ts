// For `packages/test many` and `packages/test orphans`.

import { writeFileSync } from "node:fs";
import { Kafka } from "kafkajs";
import { kafkaTest } from "milena-kafka/vitest";

const test = kafkaTest({ topics: { orders: 3 } });

test.concurrent.for([...Array(200).keys()])("a new cluster for number %i", async (number, { kafka, expect }) => {
  const producer = new Kafka(kafka.kafkajsConfig()).producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: `${number}` }] });
  await producer.disconnect();
  expect((await kafka.waitForRecords("orders", 1)).map(({ value }) => String(value))).toEqual([`${number}`]);
  if (process.env.HANG_IN) {
    writeFileSync(`${process.env.HANG_IN}/${kafka.pid}`, "");
    await kafka.waitForRecords("orders", 2, { timeoutMs: 600_000 });
  }
});
