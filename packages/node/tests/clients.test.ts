// Other clients and test runners, and scenarios.

import { spawnSync } from "node:child_process";
import { setTimeout } from "node:timers/promises";
import { Producer, stringSerializers } from "@platformatic/kafka";
import { Kafka } from "kafkajs";
import type { KafkaCluster } from "milena-kafka";
import { kafkaTest } from "milena-kafka/vitest";
import { expect, vi } from "vitest";

const options = { topics: { orders: 1 }, properties: { "min.insync.replicas": 2 } };
const test = kafkaTest(options);
const securedTest = kafkaTest({ ...options, secured: true });

async function playWhileSending(kafka: KafkaCluster, scenario: string, send: () => Promise<unknown>) {
  const play = kafka.play(scenario, { topic: "orders" });
  do await send();
  while (!(await Promise.race([play, setTimeout(20)])));
}

function platformaticProducer(kafka: KafkaCluster) {
  const settings = { clientId: "shop", idempotent: true, retries: 10, retryDelay: 200 };
  return new Producer({ ...kafka.platformaticConfig(), ...settings, serializers: stringSerializers });
}

test.for([-1, 1])("kafkajs with acks %i in a scenario", async (acks, { kafka }) => {
  const retry = { retries: 100, maxRetryTime: 500 };
  const producer = new Kafka({ ...kafka.kafkajsConfig(), retry }).producer({ retry });
  await producer.connect();
  const order = { topic: "orders", acks, messages: [{ value: "3 apples" }] };
  await playWhileSending(kafka, "unreplicated-leader-dies", () => producer.send(order));
  await producer.disconnect();
  const { isClean, findings, text } = await kafka.report();
  expect([isClean, findings.some(({ kind }) => kind === "lost")], text).toEqual([acks === -1, acks === 1]);
});

securedTest("@platformatic/kafka survives its leader", async ({ kafka }) => {
  const producer = platformaticProducer(kafka);
  await producer.send({ messages: [{ topic: "orders", value: "before" }] });
  await kafka.kill(await kafka.leader("orders"));
  // The retries of version 1 stay with the dead broker, so the application must send again.
  await vi.waitFor(() => producer.send({ messages: [{ topic: "orders", value: "after" }] }), 120_000);
  await producer.close();
  expect((await kafka.waitForRecords("orders", 2)).map(({ value }) => String(value))).toEqual(["before", "after"]);
});

test("@platformatic/kafka in a scenario", async ({ kafka }) => {
  const producer = platformaticProducer(kafka);
  const order = { messages: [{ topic: "orders", value: "3 apples" }] };
  await playWhileSending(kafka, "rolling-restart", () => producer.send(order));
  await producer.close();
  (await kafka.report()).assertClean();
});

test("Jest can use it", () => {
  const jest = spawnSync(process.execPath, ["node_modules/jest/bin/jest.js"], { encoding: "utf8" });
  expect(jest.status, jest.stderr).toBe(0);
});

test("a failed test shows its wait and the log", () => {
  const command = [
    "node_modules/vitest/vitest.mjs",
    "run",
    "many",
    "--testNamePattern=number 0$",
    "--testTimeout=9000",
  ];
  const vitest = spawnSync(process.execPath, command, { encoding: "utf8", env: { ...process.env, HANG_IN: "." } });
  expect(vitest.stderr).toMatch(/Still waiting for .*wait-for-records.*the broker is ready/s);
});
