// The options and the results of `KafkaCluster`.

/** Settings with Kafka's names. */
export type Settings = Record<string, string | number | boolean>;

/** Text is written as UTF-8. */
export type Data = string | Uint8Array | null;

export interface KafkaOptions {
  /** The number of brokers, by default 3. Their ids start at 1. */
  brokers?: number;
  /** Topics with their numbers of partitions, such as `{ orders: 6 }`. */
  topics?: Record<string, number>;
  /** Demand TLS and a login, and check ACLs. */
  secured?: boolean;
  /** The port of the first broker. Without it and without `listeners`, the system chooses all ports. */
  port?: number;
  /** Adds a schema registry. A number is its port. */
  schemaRegistry?: boolean | number;
  /** The settings of the brokers. */
  properties?: Settings;
  /** Further options of `milena broker`. */
  args?: string[];
}

export interface ClientOptions {
  /** Log in to a secured cluster as the super user. */
  admin?: boolean;
}

export interface WaitOptions {
  /** By default 30,000. */
  timeoutMs?: number;
  /** Ends the wait with an error of the kind `cancelled`. */
  signal?: AbortSignal;
}

export interface InterceptOptions {
  clientId?: string;
  broker?: number;
  topic?: string;
  /** Only this fraction of the requests, between 0 and 1. */
  fraction?: number;
  /** Only the first requests. */
  times?: number;
  /** Also the requests between brokers. */
  includeInterBroker?: boolean;
}

export type InterceptAction =
  `error=${string}` | `delay=${number}` | "lose-request" | "lose-response" | "disconnect" | "disconnect-after-handling";

export interface PlayOptions {
  /** Aim at the clients of this topic. By default, at those of all topics. */
  topic?: string;
  /** Repeats the choices of an earlier play. */
  seed?: number;
  /** The longest time of the fault. */
  holdMs?: number;
  /** The limit of each wait for the client, by default 90,000. */
  timeoutMs?: number;
}

export interface ReportOptions {
  /** Maps a topic to the topic that its keys must reach. */
  expectKeys?: Record<string, string>;
  /** Fail for records that were written twice. Reprocessed output is seen only with `expectKeys`. */
  exactlyOnce?: boolean;
  /**
   * Fail for a longer stall. Only pauses that end count, so a consumer that hangs for good passes: call
   * `waitForGroup` with `members` and `caughtUp` before the report.
   */
  maxStallMs?: number;
}

export interface NewRecord {
  key?: Data;
  value: Data;
  headers?: Record<string, Data> | [string, Data][];
  partition?: number;
  /** Milliseconds since 1970. */
  timestamp?: number;
}

export interface Position {
  partition: number;
  offset: number;
}

export interface KafkaRecord extends Position {
  /** Milliseconds since 1970. */
  timestamp: number;
  key: Buffer | null;
  value: Buffer | null;
  headers: [string, Buffer | null][];
}

export interface Partition {
  leader: number | null;
  /** The in-sync replicas. */
  isr: number[];
}

export interface Group {
  id: string;
  /** Kafka's word, such as `Stable`. */
  state: string;
  members: { memberId: string; clientId: string; partitions: [topic: string, partition: number][] }[];
  offsets: { topic: string; partition: number; committed: number | null; end: number; isCaughtUp: boolean }[];
}

/** A fault that lasts until `end()`, or until the end of the block with its `await using`. */
export interface Fault extends AsyncDisposable {
  /** A hint of the cluster, for example that this fault has no effect. */
  note: string | null;
  /** Returns the number of requests that an intercept or `cutClient` has hit. */
  hits(): Promise<number>;
  /** Ends only this fault. A killed or stopped broker restarts, and a paused one resumes. */
  end(): Promise<void>;
}

export interface PlayedScenario {
  scenario: string;
  /** Repeats the choices. */
  seed: number;
}

export interface Finding {
  kind: "lost" | "skipped" | "missing" | "duplicated" | "stalled" | "left-open" | "not-tested";
  fails: boolean;
  /** Records or keys, but milliseconds for a stall and for what was left open. */
  count: number;
  summary: string;
  cause: string | null;
  advice: string | null;
}

/** What each client has lost, doubled or waited for. */
export interface Report {
  isClean: boolean;
  verdict: "passed" | "slow" | "not-tested" | "incomplete" | "failed";
  text: string;
  findings: Finding[];
  /** The whole report of the control protocol. */
  details: Record<string, any>;
  /** Fails the test with `text`, unless the report is clean. */
  assertClean(): void;
}
