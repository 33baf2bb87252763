import { test, type TestAPI, type TestContext } from "vitest";
import { type KafkaCluster, type KafkaOptions, startKafka } from "./index.js";

/** Returns Vitest's `test` with the fixture `kafka`: a new cluster for each test. */
export function kafkaTest(options?: KafkaOptions): TestAPI<{ kafka: KafkaCluster }> {
  return test.extend<{ kafka: KafkaCluster }>({
    kafka: async ({ task }, use) => {
      await using kafka = await startKafka(options);
      await use(kafka);
      addLogToFailure(task, kafka);
    },
  });
}

/** Like `kafkaTest`, but the tests of a file share one cluster. The faults of a test end with it. Needs Vitest 3.2. */
export function sharedKafkaTest(options?: KafkaOptions): TestAPI<{ kafka: KafkaCluster; kafkaOfFile: KafkaCluster }> {
  return test.extend<{ kafka: KafkaCluster; kafkaOfFile: KafkaCluster }>({
    kafkaOfFile: [
      async ({}, use) => {
        await using kafka = await startKafka(options);
        await use(kafka);
      },
      { scope: "file" },
    ],
    kafka: async ({ task, kafkaOfFile }, use) => {
      await kafkaOfFile.beginTest();
      await use(kafkaOfFile);
      addLogToFailure(task, kafkaOfFile);
      await kafkaOfFile.endTest();
    },
  });
}

function addLogToFailure(task: TestContext["task"], kafka: KafkaCluster): void {
  const error = task.result?.state === "fail" ? task.result.errors?.at(-1) : undefined;
  if (error && !String(error.message).includes("The end of the brokers' log")) {
    // Vitest's timeout of 5 s is shorter than that of a wait, and does not name the wait.
    const pending = kafka.pending().map((request) => `\nStill waiting for ${request}`);
    error.message += `${pending.join("")}\n\nThe end of the brokers' log:\n${kafka.log()}`;
  }
}
