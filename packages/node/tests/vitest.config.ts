import { defineConfig } from "vitest/config";

export default defineConfig({
  test: {
    globalSetup: ["./kafka-setup.ts"],
    env: { KAFKAJS_NO_PARTITIONER_WARNING: "1", KAFKAJS_LOG_LEVEL: "nothing" },
    testTimeout: 300_000,
    maxConcurrency: 4,
  },
});
