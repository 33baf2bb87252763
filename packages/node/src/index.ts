// The commands of the control protocol as methods.

import { AssertionError } from "node:assert";
import { isUint8Array } from "node:util/types";
import { BrokerProcess, ClusterError, type Json } from "./process.js";
import type {
  ClientOptions,
  Data,
  Fault,
  Group,
  InterceptAction,
  InterceptOptions,
  KafkaOptions,
  KafkaRecord,
  NewRecord,
  Partition,
  PlayedScenario,
  PlayOptions,
  Position,
  Report,
  ReportOptions,
  Settings,
  WaitOptions,
} from "./types.js";

export { ClusterError, type ClusterErrorKind } from "./process.js";
export type * from "./types.js";

/** Starts brokers in a process of their own, in memory. The topics exist when the promise resolves. */
export async function startKafka(options: KafkaOptions = {}): Promise<KafkaCluster> {
  const { brokers = 3, topics = {}, secured, port, properties = {}, args = [], ...rest } = options;
  const { schemaRegistry = false, ...unknown } = rest;
  for (const name in unknown) {
    throw new TypeError(
      `unknown option ${name}: use brokers, topics, secured, port, schemaRegistry, properties or args`,
    );
  }
  if (Array.isArray(topics)) {
    throw new TypeError("topics must map names to numbers of partitions, such as { orders: 6 }");
  }
  const started = await BrokerProcess.start([
    `--brokers=${brokers}`,
    ...(port === undefined ? [] : [`--port=${port}`]),
    ...(secured ? ["--secured"] : []),
    ...(schemaRegistry === false ? [] : [`--schema-registry=${schemaRegistry === true ? 0 : schemaRegistry}`]),
    ...Object.entries(topics).map(([name, partitions]) => `--topic=${name}:${partitions}`),
    ...Object.entries(properties).map(([key, value]) => `--property=${key}=${value}`),
    ...args,
  ]);
  return new KafkaCluster(started);
}

/** A running cluster, from `startKafka`. Its methods reject with a `ClusterError`. */
export class KafkaCluster implements AsyncDisposable {
  /** The addresses of all brokers. */
  readonly brokers: string[];
  /** The same, separated by commas. */
  readonly bootstrapServers: string;
  /** In the order of `brokers`. */
  readonly brokerIds: number[];
  /** The certificate of the CA, if the cluster is secured. */
  readonly caPem: string | null;
  /** The id of the brokers' process. */
  readonly pid: number;
  readonly #process: BrokerProcess;

  /** @internal */
  constructor(started: BrokerProcess) {
    this.#process = started;
    this.bootstrapServers = started.hello.bootstrap;
    this.brokers = this.bootstrapServers.split(",");
    this.brokerIds = started.hello.brokers;
    this.caPem = started.hello.ca_pem;
    this.pid = started.pid;
  }

  /** Ends the brokers. Rejects if their process has died. */
  stop(): Promise<void> {
    return this.#process.stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Returns the end of the brokers' log. */
  log(): string {
    return this.#process.log();
  }

  /** @internal */
  pending(): string[] {
    return this.#process.pending();
  }

  /** Sends any command of the control protocol, such as `status`, `clients` or `metrics`. */
  request(command: string, fields: object = {}): Promise<Record<string, any>> {
    return this.#process.request(command, fields);
  }

  /** The cluster refuses unknown options, so a typing error is not ignored. */
  #call(command: string, { signal, ...options }: Json): Promise<Json> {
    const fields = Object.entries(options).map(([name, value]) => [snakeCase(name), value]);
    return this.#process.request(command, Object.fromEntries(fields), signal);
  }

  // For clients

  /** The URL of the schema registry. Throws if the cluster has none. */
  get schemaRegistryUrl(): string {
    const url = this.#process.hello.schema_registry_url;
    if (!url) {
      throw new TypeError("the cluster has no schema registry: start it with schemaRegistry: true");
    }
    return url;
  }

  /** Returns all that kafkajs needs to connect. */
  kafkajsConfig(options?: ClientOptions): {
    brokers: string[];
    ssl?: { ca: string };
    sasl?: { mechanism: "scram-sha-256"; username: string; password: string };
  } {
    const { login } = this.#client(options);
    const security = login && { ssl: { ca: this.caPem }, sasl: { ...login, mechanism: login.mechanism.toLowerCase() } };
    return { brokers: [...this.brokers], ...security };
  }

  /** Returns the same for `@platformatic/kafka`. */
  platformaticConfig(options?: ClientOptions): {
    bootstrapBrokers: string[];
    tls?: { ca: string };
    sasl?: { mechanism: "SCRAM-SHA-256"; username: string; password: string };
  } {
    const { login } = this.#client(options);
    return { bootstrapBrokers: [...this.brokers], ...(login && { tls: { ca: this.caPem }, sasl: { ...login } }) };
  }

  /** Returns the same for the bindings of librdkafka. */
  librdkafkaConfig(options?: ClientOptions): Record<string, string> {
    return { ...this.#client(options).librdkafka };
  }

  #client(options?: ClientOptions): Json {
    return this.#process.hello[options?.admin ? "admin" : "client"];
  }

  // Tests that share a cluster

  /** Marks the start of a test. Faults that are already active outlast the test. */
  async beginTest(): Promise<void> {
    await this.#call("begin-test", {});
  }

  /** Ends the faults and scenarios that the test has started, and waits until the cluster has recovered. */
  async endTest(): Promise<void> {
    await this.#call("end-test", {});
  }

  // Topics, records and groups

  /** Creates a topic, and waits until its partitions have leaders. */
  async createTopic(topic: string, options: { partitions?: number; replicas?: number; settings?: Settings } = {}) {
    const settings = Object.entries(options.settings ?? {}).map(([key, value]) => [key, String(value)]);
    await this.#call("create-topic", { topic, ...options, settings: Object.fromEntries(settings) });
  }

  /** Deletes a topic with its records. Its name can be used again at once. */
  async deleteTopic(topic: string): Promise<void> {
    await this.#call("delete-topic", { topic });
  }

  /** Returns the partitions in the order of their ids. */
  async partitions(topic: string): Promise<Partition[]> {
    return (await this.#call("leaders", { topic })).partitions;
  }

  /** Returns the leader, as soon as there is one. A killed broker does not count. */
  leader(topic: string, partition = 0): Promise<number> {
    return this.waitForLeader(topic, partition);
  }

  /** Writes one record. It needs no connection, so faults of the clients' network do not hit it. */
  async produce(topic: string, key: Data, value: Data): Promise<Position> {
    // Otherwise `produce("orders", "tea")` would write a tombstone for the key "tea".
    if (value === undefined) {
      throw new TypeError("produce takes a topic, a key or null, and a value: for a list, use produceRecords");
    }
    return (await this.produceRecords(topic, [{ key, value }]))[0]!;
  }

  /** Writes a list of records or plain values. */
  async produceRecords(topic: string, records: (NewRecord | string | Uint8Array)[]): Promise<Position[]> {
    return (await this.#call("produce", { topic, records: records.map(recordFields) })).records;
  }

  /** Returns the records by partition and offset. `uncommitted` adds those of open and aborted transactions. */
  async records(topic: string, options?: { uncommitted?: boolean }): Promise<KafkaRecord[]> {
    return parseRecords(await this.#call("records", { topic, ...options }));
  }

  /** Returns the ids of all groups. */
  async groups(): Promise<string[]> {
    return (await this.#call("groups", {})).groups;
  }

  /** Returns the members and the offsets of a group. */
  async group(group: string): Promise<Group> {
    return withCamelCase((await this.#call("group", { group })).group);
  }

  // Waits

  /** Returns all committed records, when there are at least `count`. */
  async waitForRecords(topic: string, count: number, options?: WaitOptions): Promise<KafkaRecord[]> {
    return parseRecords(await this.#call("wait-for-records", { topic, count, ...options }));
  }

  /**
   * Waits for a number of members, or for commits of all records. By default: for a stable group.
   *
   * `caughtUp` also holds for a group whose members have died, unless you give `members` too.
   */
  async waitForGroup(group: string, options?: WaitOptions & { members?: number; caughtUp?: boolean }): Promise<Group> {
    return withCamelCase((await this.#call("wait-for-group", { group, ...options })).group);
  }

  /** Returns the leader, when it is not `otherThan` and has `inSync` in-sync replicas. */
  async waitForLeader(
    topic: string,
    partition = 0,
    options?: WaitOptions & { otherThan?: number; inSync?: number },
  ): Promise<number> {
    return (await this.#call("wait-for-leader", { topic, partition, ...options })).leader;
  }

  // Faults

  async #fault(command: string, fields: Json): Promise<Fault> {
    const { fault, note } = await this.#call(command, fields);
    const end = async () => void (await this.#call("end", { fault }));
    const hits = async () => {
      const { faults } = await this.#call("status", {});
      const count = faults.find((other: Json) => other.fault === fault)?.hits;
      if (typeof count === "number") return count;
      throw new ClusterError("only intercepts and cut clients count hits, and only the last 100 are kept", "failed");
    };
    return { note, hits, end, [Symbol.asyncDispose]: end };
  }

  /** Ends a broker like kill -9. */
  kill(broker: number): Promise<Fault> {
    return this.#fault("kill", { broker });
  }

  /** Shuts a broker down cleanly. */
  stopBroker(broker: number): Promise<Fault> {
    return this.#fault("stop", { broker });
  }

  /** Pauses a broker like SIGSTOP. */
  pause(broker: number): Promise<Fault> {
    return this.#fault("pause", { broker });
  }

  /** Loses all packets of a broker's host. */
  blackHole(broker: number): Promise<Fault> {
    return this.#fault("black-hole", { broker });
  }

  /** Blocks the network between two brokers. With `oneWay`, only data from `a` to `b` is lost. */
  partition(a: number, b: number, options?: { oneWay?: boolean }): Promise<Fault> {
    return this.#fault("partition", { a, b, ...options });
  }

  /** Blocks the network between clients and a broker. */
  partitionClients(broker: number): Promise<Fault> {
    return this.#fault("partition-clients", { broker });
  }

  /** Delays all that a broker receives. */
  delay(broker: number, ms: number): Promise<Fault> {
    return this.#fault("delay", { broker, ms });
  }

  /** Limits the bandwidth of a broker. */
  throttle(broker: number, bytesPerSecond: number): Promise<Fault> {
    return this.#fault("throttle", { broker, bytesPerSecond });
  }

  /** Delays each write to a broker's disk. */
  slowDisk(broker: number, ms: number): Promise<Fault> {
    return this.#fault("slow-disk", { broker, ms });
  }

  /** Fails each write to a broker's disk. */
  diskFull(broker: number): Promise<Fault> {
    return this.#fault("disk-full", { broker });
  }

  /** Fails each fsync of a broker. The cluster needs `args: ["--fsync=every-batch"]`. */
  fsyncFails(broker: number): Promise<Fault> {
    return this.#fault("fsync-fails", { broker });
  }

  /** Sets a broker's clock ahead, or back if `ms` is negative. */
  clockSkew(broker: number, ms: number): Promise<Fault> {
    return this.#fault("clock-skew", { broker, ms });
  }

  /** Handles no request of a client, as after its crash. */
  cutClient(clientId: string): Promise<Fault> {
    return this.#fault("cut-client", { clientId });
  }

  /** Makes the schema registry unreachable: its requests and new connections hang. */
  blackHoleSchemaRegistry(): Promise<Fault> {
    return this.#fault("black-hole-schema-registry", {});
  }

  /** Delays each request to the schema registry. */
  delaySchemaRegistry(ms: number): Promise<Fault> {
    return this.#fault("delay-schema-registry", { ms });
  }

  /** Changes the result of the selected requests of an API, such as `Produce`. */
  intercept(api: string, action: InterceptAction, options?: InterceptOptions): Promise<Fault> {
    return this.#fault("intercept", { api, action, ...options });
  }

  /** Starts a killed or stopped broker, with its data and its port. */
  async restart(broker: number): Promise<void> {
    await this.#call("restart", { broker });
  }

  /** Resumes a paused broker. */
  async resume(broker: number): Promise<void> {
    await this.#call("resume", { broker });
  }

  /** Ends the faults of one broker, or of all. Does not restart or resume a broker. */
  async heal(broker?: number): Promise<void> {
    await this.#call("heal", { broker });
  }

  /** Removes the members of a client from their groups, and returns their number. */
  async expireClient(clientId: string): Promise<number> {
    return (await this.#call("expire-client", { clientId })).members;
  }

  // Scenarios and the report

  /** Returns all scenarios. */
  async scenarios(): Promise<{ name: string; description: string }[]> {
    return (await this.#call("scenarios", {})).scenarios;
  }

  /**
   * Waits for a client at work, plays a scenario against it, heals, and waits until it works again.
   * Rejects if the scenario meets no client.
   */
  async play(scenario: string, options?: PlayOptions): Promise<PlayedScenario> {
    const { seed, not_tested: reason } = await this.#call("play", { scenario, ...options });
    if (reason) throw new ClusterError(`${scenario} was not tested: ${reason}`, "not-tested");
    return { scenario, seed };
  }

  /** Returns the findings since the start. */
  async report(options?: ReportOptions): Promise<Report> {
    const expectKeys = Object.entries(options?.expectKeys ?? {}).map((pair) => pair.join(":"));
    const { is_clean: isClean, text, report: details } = await this.#call("report", { ...options, expectKeys });
    function assertClean() {
      if (!isClean) throw new AssertionError({ message: text, stackStartFn: assertClean });
    }
    return { isClean, verdict: details.verdict, text, findings: withCamelCase(details.findings), details, assertClean };
  }
}

function snakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}

function withCamelCase(value: any): any {
  if (Array.isArray(value)) return value.map(withCamelCase);
  if (value === null || typeof value !== "object") return value;
  const camelCase = (name: string) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [camelCase(name), withCamelCase(inner)]));
}

function encode(data?: Data): string | null {
  if (data === null || data === undefined) return null;
  if (typeof data === "string" || isUint8Array(data)) return Buffer.from(data).toString("base64");
  throw new TypeError("a key, a value or a header must be a string, a Uint8Array or null; repeat a header as pairs");
}

function decode(text: string | null): Buffer | null {
  return text === null ? null : Buffer.from(text, "base64");
}

function recordFields(record: NewRecord | string | Uint8Array): Json {
  // In Jest's sandbox, a Buffer is no `instanceof Uint8Array`.
  if (typeof record === "string" || ArrayBuffer.isView(record)) return { value: encode(record) };
  const pairs = Array.isArray(record.headers) ? record.headers : Object.entries(record.headers ?? {});
  const headers = pairs.map(([key, value]) => ({ key, value: encode(value) }));
  return { ...record, key: encode(record.key), value: encode(record.value), headers };
}

function parseRecords(response: Json): KafkaRecord[] {
  return response.records.map((record: Json) => ({
    ...record,
    key: decode(record.key),
    value: decode(record.value),
    headers: record.headers.map(({ key, value }: Json) => [key, decode(value)]),
  }));
}
