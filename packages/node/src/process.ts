// The process `milena broker --stdio`, and the control protocol on its pipes.

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import type { Socket } from "node:net";
import type { Readable } from "node:stream";
import * as timers from "node:timers";

const PROTOCOL = 1;
const VERSION: string = require("../package.json").version;
const LOG_LINES = 30;
const PING_INTERVAL_S = 10;
const SILENCE_LIMIT_S = 60;
const PARENT_PID = process.ppid;
const { VITEST_WORKER_ID, JEST_WORKER_ID, MOCHA_WORKER_ID, NODE_TEST_CONTEXT } = process.env;
const IS_WORKER = NODE_TEST_CONTEXT || (process.connected && (VITEST_WORKER_ID ?? JEST_WORKER_ID ?? MOCHA_WORKER_ID));
// A test can replace the timers later.
const { setInterval, clearInterval } = timers;

export type Json = Record<string, any>;
export type ClusterErrorKind = "invalid" | "failed" | "timed-out" | "cancelled" | "not-tested" | "process";

/** The cluster has not started, has ended, or cannot do what was asked. */
export class ClusterError extends Error {
  override readonly name = "ClusterError";

  constructor(
    message: string,
    readonly kind: ClusterErrorKind = "process",
  ) {
    super(message);
  }
}

function findBinary(): string {
  if (process.env.MILENA_BIN) return process.env.MILENA_BIN;
  const name = `milena-kafka-${process.platform}-${process.arch}`;
  try {
    return require.resolve(`${name}/bin/milena${process.platform === "win32" ? ".exe" : ""}`);
  } catch {
    throw new ClusterError(
      `milena-kafka has no command for this platform: install the file ${name}-${VERSION}.tgz, or set MILENA_BIN ` +
        "to the command. If it is an optional dependency, --omit=optional or a lock file from another platform " +
        "can have left it out.",
    );
  }
}

/**
 * The workers of test runners do not notice that their runner was killed. A wait or a client would keep a worker
 * running, and so its cluster. Jest hides the event `disconnect` from tests, so this polls.
 */
function endWithTestRunner(): void {
  if (!IS_WORKER) return;
  try {
    process.kill(PARENT_PID, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ESRCH") process.kill(process.pid, "SIGKILL");
  }
}

/** `readline` also splits at U+2028, which a string in JSON can have. */
function readLines(stream: Readable, receive: (line: string) => void): void {
  let rest = "";
  stream.setEncoding("utf8").on("data", (text: string) => {
    const lines = text.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    lines.forEach(receive);
  });
  stream.on("end", () => rest && receive(rest));
}

/** JSON would turn NaN and Infinity into null, which selects the default. */
function refuseNonFinite(name: string, value: unknown): unknown {
  if (typeof value === "number" && !Number.isFinite(value)) throw new TypeError(`${name} cannot be ${value}`);
  return value;
}

export class BrokerProcess {
  hello: Json = {};
  readonly #binary = findBinary();
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #log: string[] = [];
  /** The first line counts as the response to the request 0. */
  readonly #pending = new Map<number, { line: string; settle(response: Json): void }>();
  readonly #closed: Promise<void>;
  #lastId = 0;
  /** Why the process has ended, or is being killed. */
  #cause?: string;
  #isStopping = false;
  #silentSeconds = 0;

  static async start(args: string[]): Promise<BrokerProcess> {
    const started = new BrokerProcess(args);
    try {
      started.hello = await started.#response(0, "");
      const { version, protocol } = started.hello;
      if (version === VERSION && protocol === PROTOCOL) return started;
      throw started.#error(
        `${started.#binary} has version ${version} (protocol ${protocol}), ` +
          `but this package needs version ${VERSION} (protocol ${PROTOCOL})`,
      );
    } catch (error) {
      started.#child.kill("SIGKILL");
      throw error;
    }
  }

  private constructor(args: string[]) {
    try {
      this.#child = spawn(this.#binary, ["broker", "--stdio", "--memory", ...args], { windowsHide: true });
    } catch (error) {
      throw new ClusterError(`cannot run ${this.#binary}: ${(error as Error).message}`);
    }
    this.#child.on("error", (error) => (this.#cause ??= `cannot run ${this.#binary}: ${error.message}`));
    // If the pipe is closed, the process ends, and the requests fail with that cause.
    this.#child.stdin.on("error", () => {});
    readLines(this.#child.stdout, (line) => this.#receive(line));
    readLines(this.#child.stderr, (line) => {
      if (this.#log.push(line) > LOG_LINES) this.#log.shift();
    });
    const watchdog = setInterval(() => this.#watch(), 1000).unref();
    this.#closed = new Promise((resolve) =>
      this.#child.on("close", (code, signal) => {
        clearInterval(watchdog);
        this.#cause ??= `${this.#binary} has ended with ${signal ? `signal ${signal}` : `exit code ${code}`}`;
        for (const { settle } of this.#pending.values()) settle({ ok: false, kind: "process", error: this.#cause });
        this.#pending.clear();
        resolve();
      }),
    );
  }

  get pid(): number {
    return this.#child.pid!;
  }

  log(): string {
    return this.#log.join("\n");
  }

  /** Returns the requests without a response. */
  pending(): string[] {
    return [...this.#pending.values()].map(({ line }) => line.slice(0, 200));
  }

  async request(command: string, fields: object, signal?: AbortSignal): Promise<Json> {
    signal?.throwIfAborted();
    if (this.#cause) throw this.#error(this.#cause);
    if (this.#isStopping) throw new ClusterError("the cluster was stopped");
    const id = ++this.#lastId;
    // The id comes first, so that the error for a line that is too long has it.
    const line = JSON.stringify({ id, command, ...fields }, refuseNonFinite);
    const cancel = () => this.request("cancel", { request: id }).catch(() => {});
    signal?.addEventListener("abort", cancel);
    this.#child.stdin.write(`${line}\n`);
    try {
      return await this.#response(id, line);
    } finally {
      signal?.removeEventListener("abort", cancel);
    }
  }

  /** Ends the process. Rejects if it has not ended cleanly, or has ended before. */
  async stop(): Promise<void> {
    if (this.#isStopping) return this.#closed;
    const endedEarly = this.#cause !== undefined;
    this.#isStopping = true;
    this.#holdEventLoop();
    this.#child.stdin.end();
    await this.#closed;
    if (endedEarly || this.#child.exitCode !== 0) throw this.#error(this.#cause!);
  }

  async #response(id: number, line: string): Promise<Json> {
    const received = new Promise<Json>((settle) => this.#pending.set(id, { line, settle }));
    this.#holdEventLoop();
    const { id: _, ok, ...response } = await received;
    // Created after the `await`, the error has the caller in its stack.
    if (ok === false) throw this.#error(response.error, response.kind);
    return response;
  }

  #receive(line: string): void {
    this.#silentSeconds = 0;
    let response: Json, id: number;
    try {
      response = JSON.parse(line);
      id = response.id ?? 0;
    } catch {
      return this.#kill(`does not speak Milena's control protocol: it wrote ${JSON.stringify(line.slice(0, 200))}`);
    }
    this.#pending.get(id)?.settle(response);
    this.#pending.delete(id);
    this.#holdEventLoop();
  }

  /** An idle cluster does not keep Node running. It ends with Node, because its input ends. */
  #holdEventLoop(): void {
    const method = this.#pending.size > 0 || this.#isStopping ? "ref" : "unref";
    for (const handle of [this.#child, ...(this.#child.stdio as unknown as Socket[])]) handle[method]();
  }

  /** A frozen process cannot time its waits out. Counting, unlike a clock, stands still at a breakpoint. */
  #watch(): void {
    endWithTestRunner();
    if (this.#pending.size === 0 && !this.#isStopping) {
      this.#silentSeconds = 0;
    } else if (++this.#silentSeconds >= SILENCE_LIMIT_S) {
      this.#kill(`has not responded for ${SILENCE_LIMIT_S} s, and was killed`);
    } else if (this.#silentSeconds % PING_INTERVAL_S === 0 && !this.#isStopping) {
      this.#child.stdin.write('{"id":-1,"command":"scenarios"}\n');
    }
  }

  #kill(cause: string): void {
    this.#cause ??= `${this.#binary} ${cause}`;
    this.#child.kill("SIGKILL");
  }

  #error(cause: string, kind: ClusterErrorKind = "process"): ClusterError {
    const hasLog = (kind === "process" || kind === "timed-out") && this.#log.length > 0;
    return new ClusterError(hasLog ? `${cause}\n\nThe end of the brokers' log:\n${this.log()}` : cause, kind);
  }
}
