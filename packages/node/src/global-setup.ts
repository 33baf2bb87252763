// A `globalSetup` for Vitest and Jest. The tests find three brokers in KAFKA_BOOTSTRAP_SERVERS.

import { startShared } from "./shared.js";

export = startShared;
