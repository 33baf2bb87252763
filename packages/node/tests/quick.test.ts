// All operations and bad input, with one client.

import { execFileSync } from "node:child_process";
import { Kafka } from "kafkajs";
import { type Fault, startKafka } from "milena-kafka";
import { kafkaTest, sharedKafkaTest } from "milena-kafka/vitest";
import { afterEach, expect, vi } from "vitest";

const test = kafkaTest({ topics: { orders: 1 } });
const LOG = ".*The end of the brokers' log.*the broker is ready";
const patient = { retry: { retries: 200, maxRetryTime: 500 }, connectionTimeout: 30_000 };

afterEach(() => void vi.unstubAllEnvs());

test("an order survives its leader", async ({ kafka }) => {
  const producer = new Kafka({ ...kafka.kafkajsConfig(), ...patient }).producer(patient);
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: "before" }] });
  await kafka.waitForLeader("orders", 0, { inSync: 3, timeoutMs: 120_000 });
  const leader = await kafka.leader("orders", 0);
  {
    await using _crash = await kafka.kill(leader);
    await producer.send({ topic: "orders", messages: [{ value: "after" }] });
    expect(await kafka.waitForLeader("orders", 0, { otherThan: leader })).not.toBe(leader);
    const orders = await kafka.waitForRecords("orders", 2);
    expect(new Set(orders.map(({ value }) => String(value)))).toEqual(new Set(["before", "after"]));
  }
  await producer.disconnect();
  await kafka.waitForLeader("orders", 0, { inSync: 3, timeoutMs: 120_000 });
  (await kafka.report()).assertClean();
});

test("a group on a secured cluster", async () => {
  const properties = { "group.initial.rebalance.delay.ms": 0 };
  await using kafka = await startKafka({ brokers: 1, topics: { orders: 1 }, secured: true, properties });
  expect(kafka.librdkafkaConfig({ admin: true })["sasl.username"]).toBe("admin");
  await kafka.produceRecords("orders", ["a"]);
  const client = new Kafka({ ...kafka.kafkajsConfig(), ...patient, clientId: "billing-1" });
  const consumer = client.consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({ eachMessage: async () => {} });
  const group = await kafka.waitForGroup("billing", { members: 1, caughtUp: true, timeoutMs: 120_000 });
  expect(group.members).toMatchObject([{ clientId: "billing-1", partitions: [["orders", 0]] }]);
  await consumer.disconnect();
  expect((await kafka.group("billing")).offsets).toMatchObject([{ committed: 1, isCaughtUp: true }]);
  expect(await kafka.groups()).toEqual(["billing"]);
  expect(await kafka.expireClient("billing-2")).toBe(0);
});

test("records keep all their parts", async () => {
  await using kafka = await startKafka({ brokers: 1 });
  await kafka.createTopic("bytes", { partitions: 2, replicas: 1, settings: { "retention.ms": -1 } });
  const parts = { value: Buffer.from([0, 255]), partition: 1, timestamp: 7 };
  const positions = await kafka.produceRecords("bytes", [{ ...parts, key: "é", headers: { "a\u2028": null } }]);
  expect(positions).toEqual([{ partition: 1, offset: 0 }]);
  const expected = [{ ...parts, offset: 0, key: Buffer.from("é"), headers: [["a\u2028", null]] }];
  expect(await kafka.waitForRecords("bytes", 1)).toEqual(expected);
  expect(await kafka.records("bytes", { uncommitted: true })).toEqual(expected);
  expect(await kafka.partitions("bytes")).toMatchObject([{ isr: [1] }, { isr: [1] }]);
});

test("each fault reaches the cluster", async ({ kafka }) => {
  const faults = async () => (await kafka.request("status")).faults;
  async function check(begun: Promise<Fault>, command: string, fields: object = { broker: 2 }) {
    await using _fault = await begun;
    expect((await faults()).at(-1)).toMatchObject({ command, ...fields, ended_at: null });
  }
  await check(kafka.partition(2, 3, { oneWay: true }), "partition", { a: 2, b: 3, one_way: true });
  await check(kafka.partitionClients(2), "partition-clients");
  await check(kafka.delay(2, 10), "delay", { broker: 2, ms: 10 });
  await check(kafka.throttle(2, 9999), "throttle", { broker: 2, bytes_per_second: 9999 });
  await check(kafka.slowDisk(2, 10), "slow-disk", { broker: 2, ms: 10 });
  await check(kafka.clockSkew(2, -1000), "clock-skew", { broker: 2, ms: -1000 });
  await check(kafka.cutClient("c"), "cut-client", { client_id: "c" });
  const selection = { broker: 2, topic: "orders", fraction: 0.5, times: 3 };
  const intercept = kafka.intercept("Produce", "disconnect", {
    ...selection,
    clientId: "c",
    includeInterBroker: true,
  });
  await check(intercept, "intercept", {
    ...selection,
    action: "disconnect",
    client_id: "c",
    include_inter_broker: true,
  });
  await check(kafka.stopBroker(2), "stop");
  await check(kafka.pause(2), "pause");
  await check(kafka.blackHole(2), "black-hole");
  await check(kafka.diskFull(2), "disk-full");
  await check(kafka.fsyncFails(2), "fsync-fails");
  await kafka.kill(3);
  await kafka.restart(3);
  await kafka.pause(3);
  await kafka.resume(3);
  expect(await (await kafka.cutClient("c")).hits()).toBe(0);
  await kafka.heal();
  expect(await faults()).not.toContainEqual(expect.objectContaining({ ended_at: null }));
});

test("the schema registry and its faults", async ({ kafka: plain }) => {
  await using kafka = await startKafka({ brokers: 1, schemaRegistry: true });
  const url = `${kafka.schemaRegistryUrl}/subjects/orders-value/versions`;
  const body = JSON.stringify({ schema: '"string"' });
  await fetch(url, { method: "POST", headers: { "Content-Type": "application/json" }, body });
  for (const begin of [() => kafka.blackHoleSchemaRegistry(), () => kafka.delaySchemaRegistry(600_000)]) {
    await using _fault = await begin();
    await expect(fetch(url, { signal: AbortSignal.timeout(200) })).rejects.toThrow("timeout");
  }
  expect(await (await fetch(url)).json()).toEqual([1]);
  expect(() => plain.schemaRegistryUrl).toThrow("no schema registry");
});

test("a scenario without a client does not pass", async ({ kafka }) => {
  expect(await kafka.scenarios()).toContainEqual(expect.objectContaining({ name: "outage" }));
  const play = kafka.play("outage", { topic: "orders", seed: 7, holdMs: 1000, timeoutMs: 10 });
  await expect(play).rejects.toThrow("outage was not tested");
  expect((await kafka.report({ expectKeys: { orders: "orders" } })).details.gaps.join()).toContain("orders");
  const report = await kafka.report({ exactlyOnce: true, maxStallMs: 1000 });
  expect(report).toMatchObject({ verdict: "not-tested", findings: [{ kind: "not-tested" }] });
  expect(report.assertClean).toThrow("seed 7");
});

test("errors name their cause", async ({ kafka }) => {
  const timeout = kafka.waitForRecords("orders", 1, { timeoutMs: 10 });
  await expect(timeout).rejects.toThrow(RegExp(`timed out.*orders${LOG}`, "s"));
  const aborted = kafka.waitForGroup("none", { timeoutMs: 600_000, signal: AbortSignal.timeout(10) });
  await expect(aborted).rejects.toMatchObject({ kind: "cancelled" });
  await expect(kafka.kill(9)).rejects.toThrow("unknown broker 9");
  await expect(kafka.waitForRecords("orders", 1, { timeoutMs: Infinity })).rejects.toThrow("cannot be Infinity");
  // @ts-expect-error: Buffer.from would write two zeros
  await expect(kafka.produceRecords("orders", [{ value: ["x", "y"] }])).rejects.toThrow(TypeError);
  // @ts-expect-error: the key is missing
  await expect(kafka.produce("orders", "tea")).rejects.toThrow("a key or null");
  // @ts-expect-error: the option is timeoutMs
  await expect(kafka.waitForRecords("orders", 1, { timeout: 10 })).rejects.toThrow("unknown field");
  await expect(startKafka({ properties: { "num.partitions": "many" } })).rejects.toThrow(/exit code.*num\.partitions/s);
});

test("the death of the process fails waits and stop", async () => {
  const kafka = await startKafka({ brokers: 1 });
  const wait = kafka.waitForGroup("none", { timeoutMs: 600_000 });
  process.kill(kafka.pid, "SIGKILL");
  for (const call of [() => wait, () => kafka.groups(), () => kafka.stop()]) {
    await expect(call()).rejects.toThrow(RegExp(`has ended with${LOG}`, "s"));
  }
});

test.skipIf(process.platform === "win32").for([
  ["other-version", "has version 0.0.1"],
  ["other-program", 'wrote "Usage'],
  ["missing", "cannot run"],
])("the command %s is refused", async ([fake, cause]) => {
  vi.stubEnv("MILENA_BIN", `${process.env.FAKES}/${fake}`);
  await expect(startKafka()).rejects.toThrow(cause);
});

test("a missing command is explained", async () => {
  using _arch = vi.spyOn(process, "arch", "get").mockReturnValue("s390x");
  await expect(startKafka()).rejects.toThrow(/no command for this platform.*s390x/);
});

test("CommonJS can use it, and a forgotten cluster does not keep Node running", () => {
  const program = 'require("milena-kafka").startKafka().then((kafka) => kafka.groups()).then(console.log)';
  expect(execFileSync(process.execPath, ["-e", program], { timeout: 200_000 }).toString()).toBe("[]\n");
});

const sharedTest = sharedKafkaTest({ brokers: 1, topics: { runs: 1 } });

sharedTest.for([0, 1])("a shared cluster keeps records and forgets faults (%i)", async (run, { kafka }) => {
  expect(await kafka.produce("runs", null, "")).toEqual({ partition: 0, offset: run });
  await kafka.createTopic("orders");
  await kafka.produce("orders", "ada", "tea");
  expect(await kafka.records("orders")).toMatchObject([{ key: Buffer.from("ada"), value: Buffer.from("tea") }]);
  await kafka.deleteTopic("orders");
  await kafka.kill(1);
});

sharedTest("the port in listeners is tried", async ({ kafka: { bootstrapServers: taken } }) => {
  await expect(startKafka({ brokers: 1, properties: { listeners: `PLAINTEXT://${taken}` } })).rejects.toThrow(taken);
});

test("the global setup has started a cluster with its options", () => {
  expect(process.env.KAFKA_BOOTSTRAP_SERVERS?.split(",")).toHaveLength(2);
});
