// The cluster that all test files share.

import { type KafkaCluster, startKafka } from "./index.js";

let shared: KafkaCluster | undefined;

export async function startShared(): Promise<() => Promise<void>> {
  shared = await startKafka();
  process.env.KAFKA_BOOTSTRAP_SERVERS = shared.bootstrapServers;
  return stopShared;
}

export async function stopShared(): Promise<void> {
  await shared?.stop();
}
