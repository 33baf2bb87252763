// A `globalSetup` for Vitest and Jest. The tests find the brokers in KAFKA_BOOTSTRAP_SERVERS.

import { startShared } from "./shared.js";
import type { KafkaOptions } from "./types.js";

/** Returns a `globalSetup` whose cluster has these options. */
const withOptions = (options?: KafkaOptions) => () => startShared(options);

export = Object.assign(withOptions(), { withOptions });
