// The cluster that all test files share.

import { type KafkaCluster, type KafkaOptions, startKafka } from "./index.js";

let shared: KafkaCluster | undefined;

export async function startShared(options?: KafkaOptions): Promise<() => Promise<void>> {
  shared = await startKafka(options);
  process.env.KAFKA_BOOTSTRAP_SERVERS = shared.bootstrapServers;
  if (options?.schemaRegistry) process.env.SCHEMA_REGISTRY_URL = shared.schemaRegistryUrl;
  return stopShared;
}

export async function stopShared(): Promise<void> {
  await shared?.stop();
}
