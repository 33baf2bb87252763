const { startKafka } = require("milena-kafka");

test("the global setup has started a cluster", () => {
  expect(process.env.KAFKA_BOOTSTRAP_SERVERS.split(",")).toHaveLength(3);
});

test("a test has its own cluster, also with fake timers", async () => {
  jest.useFakeTimers();
  const kafka = await startKafka({ topics: { orders: 1 } });
  await kafka.produceRecords("orders", [Buffer.from("a")]);
  expect(String((await kafka.waitForRecords("orders", 1))[0].value)).toBe("a");
  await kafka.stop();
});
