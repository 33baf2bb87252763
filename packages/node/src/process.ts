// The process `milena broker --stdio`, and the control protocol on its pipes.

import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";
import * as timers from "node:timers";

const PROTOCOL = 1;
const VERSION: string = require("../package.json").version;
const LOG_LINES = 30;
const START_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 30_000;
const PARENT_PID = process.ppid;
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
 * The workers of Vitest and Jest do not notice that their runner was killed. A wait or a client would keep a worker
 * running, and so its cluster. Jest hides the event `disconnect` from tests, so this polls.
 */
function endWithTestRunner(): NodeJS.Timeout | undefined {
  if (!process.connected || !(process.env.VITEST_WORKER_ID ?? process.env.JEST_WORKER_ID)) return;
  return setInterval(() => {
    try {
      process.kill(PARENT_PID, 0);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ESRCH") process.kill(process.pid, "SIGKILL");
    }
  }, 1000).unref();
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

  static async start(args: string[]): Promise<BrokerProcess> {
    const started = new BrokerProcess(args);
    try {
      started.hello = await started.#limit(started.#response(0, ""), "started", START_TIMEOUT_MS);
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
    createInterface(this.#child.stdout).on("line", (line) => this.#receive(line));
    createInterface(this.#child.stderr).on("line", (line) => {
      if (this.#log.push(line) > LOG_LINES) this.#log.shift();
    });
    const watchdog = endWithTestRunner();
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
    const line = JSON.stringify({ id, command, ...fields });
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
    await this.#limit(this.#closed, "stopped", STOP_TIMEOUT_MS);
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

  /** Kills the process after the timeout. The timer of `AbortSignal` also runs in a test with fake timers. */
  async #limit<T>(work: Promise<T>, what: string, timeoutMs: number): Promise<T> {
    const timeout = AbortSignal.timeout(timeoutMs);
    timeout.onabort = () => this.#kill(`has not ${what} in ${timeoutMs / 1000} s, and was killed`);
    try {
      return await work;
    } finally {
      timeout.onabort = null;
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
