import { spawn } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync, renameSync, statSync } from "node:fs";
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { nextBackoffMs } from "../../../lib/backoff.ts";
import type { PathAnswers, PathAnswersQuery } from "../../../wherry_api/networking/path_answers.ts";
import type { Flush } from "../../flushes.ts";
import type { HttpMetrics } from "../../http_metrics.ts";
import type { Probe, ProbeResult } from "../../probe.ts";
import type { RequestCounts } from "../../request_counts.ts";
import type { ProxyLink, ProxyState } from "../../state.ts";
import type { DataplaneStatus } from "../dataplane.ts";
import { ProxyDirectory } from "../directory.ts";
import { defaultPrivateAddress, removeFromHost } from "../nftables/host_network.ts";
import { type Command, wrapInSystemdScope } from "../systemd_scope.ts";
import { type ControlConnection, connectControl } from "./client.ts";
import { serveFlushes } from "./flush_socket.ts";
import { heartbeatIntervalMs, protocolVersion } from "./protocol.ts";
import { changeBetween } from "./state_change.ts";

export interface ConnectProxyOptions {
  /** The absolute path of the proxy's directory, inside the data directory. */
  readonly directory: string;
  /** A proxy is started with `executable ...args --directory DIR`. */
  readonly executable: string;
  readonly args: readonly string[];
  /** The version of the executable. A running proxy of another version is replaced. */
  readonly version: string;
  readonly clock: Clock;
  readonly log: Log;
  /** If true, starts the proxy in its own systemd scope if possible. */
  readonly systemd?: boolean;
}

/**
 * The control plane's connection to the proxy. If the connection breaks before `close` is called, this object
 * reconnects, restarts the proxy if needed, and resends the last applied state.
 */
export interface ProxyConnection extends ProxyLink {
  readonly pid: number;
  status(): Promise<DataplaneStatus>;
  /** Disconnects and leaves the proxy running. Pending `apply` calls are rejected. */
  close(): void;
}

/**
 * How long to wait for a new proxy to respond. It is long because a small host can be slow while everything starts at
 * once. A proxy that exits is detected immediately, regardless of this timeout.
 */
const startTimeoutMs = 120_000;
const handoverTimeoutMs = 10_000;
const pollMs = 20;
const initialBackoffMs = 50;
const maxBackoffMs = 5000;
/**
 * How long to wait for the proxy to acknowledge a state. Writing a full nftables table with thousands of Services takes
 * about a second.
 */
const responseTimeoutMs = 20_000;
const logLimitBytes = 4 * 1024 * 1024;

/**
 * Connects to the running proxy, or starts a new one. A new proxy runs detached in its own session, has no pipe to this
 * process, and logs to DIR/proxy.log. Throws if no proxy can be started within two minutes.
 */
export async function connectProxy(options: ConnectProxyOptions): Promise<ProxyConnection> {
  const link = new ReconnectingProxyConnection(options, new ProxyDirectory(options.directory));
  await link.start();
  return link;
}

interface Waiter {
  readonly generation: number;
  resolve(): void;
  reject(error: Error): void;
}

class ReconnectingProxyConnection implements ProxyConnection {
  readonly #options: ConnectProxyOptions;
  readonly #directory: ProxyDirectory;
  readonly #shutdown = new AbortController();
  #connection: ControlConnection | undefined;
  #isSendingHeartbeats = false;
  #desiredState: ProxyState | undefined;
  /** The last state that was sent on this connection. The next state is sent as a change relative to it. */
  #lastSent: ProxyState | undefined;
  #waiters: Waiter[] = [];
  /** The proxies that we have started, and that have not exited. */
  readonly #childPids = new Set<number | undefined>();

  constructor(options: ConnectProxyOptions, directory: ProxyDirectory) {
    this.#options = options;
    this.#directory = directory;
  }

  get pid(): number {
    return this.#connection?.hello.pid ?? 0;
  }

  async start(): Promise<void> {
    this.#directory.create();
    const connection = await this.#connectOrStart();
    this.#setConnection(connection);
  }

  apply(state: ProxyState): Promise<void> {
    if (this.#shutdown.signal.aborted) return Promise.reject(new Error("Cannot apply a state: the link is closed"));
    this.#desiredState = state;
    if (state.publicRelay !== undefined && !this.#isSendingHeartbeats) void this.#sendHeartbeats();
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    this.#waiters.push({ generation: state.generation, resolve, reject });
    if (this.#connection !== undefined) this.#send(this.#connection, state);
    return promise;
  }

  async status(): Promise<DataplaneStatus> {
    const response = await this.#connection?.request({ type: "status" });
    if (response?.status === undefined) throw new Error("Cannot get the proxy's status: it is not connected");
    return response.status;
  }

  async httpMetrics(): Promise<Readonly<Record<string, HttpMetrics>>> {
    const response = await this.#connection?.request({ type: "figures" });
    return response?.figures ?? {};
  }

  async takeRequests(): Promise<readonly RequestCounts[]> {
    return (await this.#connection?.request({ type: "take-requests" }))?.requests ?? [];
  }

  async pathAnswers(query: PathAnswersQuery): Promise<readonly PathAnswers[]> {
    const response = await this.#connection?.request({ type: "answers", query });
    if (response?.answers === undefined) throw new Error("Cannot get the proxy's answers by path: it is not connected");
    return response.answers;
  }

  async probe(probe: Probe): Promise<ProbeResult> {
    return (await this.#connection?.request({ type: "probe", probe }))?.probed ?? { outcome: "unknown" };
  }

  serveFlushes(flush: Flush, signal: AbortSignal): void {
    serveFlushes(this.#directory.flushSocketPath, flush, this.#options.log, signal);
  }

  close(): void {
    this.#shutdown.abort();
    this.#connection?.close();
    this.#connection = undefined;
    for (const waiter of this.#waiters.splice(0)) waiter.reject(new Error("The link to the proxy was closed"));
  }

  /**
   * Sends a state to the proxy. Each state supersedes all older states, so the response also settles the pending
   * `apply` calls for older states.
   */
  #send(connection: ControlConnection, state: ProxyState): void {
    const settle = (settleOne: (waiter: Waiter) => void) => {
      const settled = this.#waiters.filter((waiter) => waiter.generation <= state.generation);
      this.#waiters = this.#waiters.filter((waiter) => waiter.generation > state.generation);
      for (const waiter of settled) settleOne(waiter);
    };
    const { clock, log } = this.#options;
    const timeout = clock.schedule(responseTimeoutMs, () => {
      log.warn("the proxy does not respond; reconnecting", { pid: connection.hello.pid, waitedMs: responseTimeoutMs });
      connection.close();
    });
    const change = this.#lastSent === undefined ? undefined : changeBetween(this.#lastSent, state);
    this.#lastSent = state;
    connection.request(change === undefined ? { type: "apply", state } : { type: "change", change }).then(
      () => {
        timeout.cancel();
        settle((waiter) => waiter.resolve());
      },
      (error: Error) => {
        timeout.cancel();
        // The proxy's state is now unknown, so send the next state in full.
        this.#lastSent = undefined;
        // If the connection broke, the waiters stay pending, because the state is resent after reconnecting.
        if (connection.isOpen) settle((waiter) => waiter.reject(error));
      },
    );
  }

  /** Without heartbeats, the proxy lets the other servers take the relay's visitors. */
  async #sendHeartbeats(): Promise<void> {
    const { signal } = this.#shutdown;
    this.#isSendingHeartbeats = true;
    while (!signal.aborted && this.#desiredState?.publicRelay !== undefined) {
      await sleep(this.#options.clock, heartbeatIntervalMs, signal);
      await this.#connection?.request({ type: "heartbeat" }).catch(() => undefined);
    }
    this.#isSendingHeartbeats = false;
  }

  #setConnection(connection: ControlConnection): void {
    this.#connection = connection;
    this.#lastSent = undefined;
    connection.closed.then(() => {
      if (this.#shutdown.signal.aborted) return;
      this.#reconnect();
    });
    if (this.#desiredState !== undefined) this.#send(connection, this.#desiredState);
  }

  async #reconnect(): Promise<void> {
    const { log, clock } = this.#options;
    log.warn("the proxy's control socket closed; reconnecting", { pid: this.pid });
    this.#connection = undefined;
    let backoffMs = initialBackoffMs;
    while (!this.#shutdown.signal.aborted) {
      try {
        const connection = await this.#connectOrStart();
        if (this.#shutdown.signal.aborted) return connection.close();
        log.info("connected to the proxy", { pid: connection.hello.pid });
        this.#setConnection(connection);
        return;
      } catch (error) {
        if (this.#shutdown.signal.aborted) return;
        log.error("cannot start the proxy or connect to it", { error: describeError(error) });
      }
      await sleep(clock, backoffMs, this.#shutdown.signal);
      backoffMs = nextBackoffMs(backoffMs, maxBackoffMs);
    }
  }

  /** Connects to a proxy of this version, and starts one if necessary. */
  async #connectOrStart(): Promise<ControlConnection> {
    const { clock, version, log } = this.#options;
    // A busy proxy can miss the first attempt, and then responds in place of the one that we start.
    const proxy = await connectControl(this.#directory.socketPath, clock).catch(() => this.#startProxy());
    if (proxy.hello.protocol === protocolVersion && proxy.hello.version === version) return proxy;
    log.info("replacing a proxy that runs another version", { running: proxy.hello.version, wanted: version });
    await this.#requestHandover(proxy);
    return this.#startProxy();
  }

  async #startProxy(): Promise<ControlConnection> {
    const { log } = this.#options;
    if (this.#options.systemd) {
      try {
        return await this.#spawnAndConnect((command) =>
          wrapInSystemdScope(command, this.#newScopeId(), this.#directory.path),
        );
      } catch (error) {
        if (this.#shutdown.signal.aborted) throw error;
        // Fall back to starting the proxy inside this process's systemd unit. The drawback is that the proxy stops when
        // the unit stops.
        log.warn("cannot start the proxy in a systemd scope; it will stop when this unit stops", {
          error: describeError(error),
        });
      }
    }
    return this.#spawnAndConnect((command) => command);
  }

  /**
   * Returns a systemd scope ID that is unique on this host until the next boot. That is enough, because scopes do not
   * survive a reboot.
   */
  #newScopeId(): string {
    return `${process.pid}-${Math.round(this.#options.clock.now())}`;
  }

  async #spawnAndConnect(wrapCommand: (command: Command) => Command): Promise<ControlConnection> {
    const { clock } = this.#options;
    this.#shutdown.signal.throwIfAborted();
    const child = this.#spawn(wrapCommand);
    const deadlineMs = clock.monotonicMs() + startTimeoutMs;
    while (clock.monotonicMs() < deadlineMs) {
      await sleep(clock, pollMs, this.#shutdown.signal);
      this.#shutdown.signal.throwIfAborted();
      const connection = await connectControl(this.#directory.socketPath, clock).catch(() => undefined);
      if (connection !== undefined) return connection;
      // A proxy that we started before a handover may have taken the lock first. It will respond instead.
      if (child.failure !== undefined && !this.#childPids.has(this.#directory.lockHolderPid() ?? 0))
        throw child.failure;
    }
    throw new Error(`The proxy did not respond within ${startTimeoutMs / 1000} s; see ${this.#directory.logPath}`);
  }

  /**
   * Asks the old proxy to hand over to a new proxy, and waits until it has closed its control socket. Throws on
   * timeout, because two active proxies would overwrite each other's rules.
   */
  async #requestHandover(oldProxy: ControlConnection): Promise<void> {
    const { clock } = this.#options;
    const { pid, version } = oldProxy.hello;
    const timeoutAbort = new AbortController();
    const timeout = sleep(clock, handoverTimeoutMs, timeoutAbort.signal).then(() => {
      if (timeoutAbort.signal.aborted) return;
      oldProxy.close();
      throw new Error(
        `The running proxy (version ${version}, process ${pid}) did not hand over within ${handoverTimeoutMs / 1000} s: stop it with kill -9 ${pid}, which drops its connections`,
      );
    });
    try {
      await Promise.race([oldProxy.request({ type: "retire" }).then(() => oldProxy.closed), timeout]);
    } finally {
      timeoutAbort.abort();
    }
  }

  #spawn(wrapCommand: (command: Command) => Command): { failure: Error | undefined } {
    const { logPath, path } = this.#directory;
    const { executable, args: baseArgs } = this.#options;
    const { executable: program, args } = wrapCommand({ executable, args: [...baseArgs, "--directory", path] });
    if (existsSync(logPath) && statSync(logPath).size > logLimitBytes) renameSync(logPath, `${logPath}.1`);
    const logFile = openSync(logPath, "a", 0o600);
    const outcome: { failure: Error | undefined } = { failure: undefined };
    try {
      const child = spawn(program, args, {
        detached: true,
        stdio: ["ignore", logFile, logFile],
        cwd: "/",
        // Do not pass on this process's environment: it may contain the cluster's join token, which the proxy does not
        // need.
        env: { PATH: process.env.PATH ?? "/usr/sbin:/usr/bin:/sbin:/bin", LANG: "C.UTF-8" },
      });
      this.#childPids.add(child.pid);
      child.on("error", (cause) => {
        outcome.failure = new Error(`Cannot start the proxy (${program})`, { cause });
      });
      child.on("exit", (code, signal) => {
        this.#childPids.delete(child.pid);
        const exitDescription = `exited with ${signal ?? `exit code ${code}`}: ${lastLine(logPath)}`;
        outcome.failure = new Error(`The proxy (${[program, ...args].join(" ")}) ${exitDescription}`);
      });
      child.unref();
    } finally {
      closeSync(logFile);
    }
    return outcome;
  }
}

export interface StopProxyOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** How long open connections may drain. */
  readonly drainMs?: number;
  /** If true, the nftables table, route and address are left in place, because another node's proxy uses them. */
  readonly keepsRules?: boolean;
  /** If true, the directory is left in place, because it also contains files that the proxy did not create. */
  readonly keepsDirectory?: boolean;
}

/**
 * Stops the proxy that uses this directory, and removes its nftables table, route, address and directory. Used by
 * uninstall.
 */
export async function stopProxy(path: string, options: StopProxyOptions): Promise<void> {
  if (!existsSync(path)) return;
  const { clock, log, drainMs = 0, keepsRules = false } = options;
  const directory = new ProxyDirectory(path);
  const lastState = directory.readState(log);
  const connection = await connectControl(directory.socketPath, clock).catch(() => undefined);
  let areRulesRemoved = false;
  if (connection !== undefined) {
    await connection.request({ type: "shutdown", drainMs, removeRules: !keepsRules }).then(
      () => {
        areRulesRemoved = true;
      },
      (error: Error) => log.warn("the proxy could not clean up its own rules", { error: describeError(error) }),
    );
    await Promise.race([connection.closed, sleep(clock, drainMs + 5000)]);
    connection.close();
  }
  const deadlineMs = clock.monotonicMs() + 5000;
  while (directory.lockHolderPid() !== undefined && clock.monotonicMs() < deadlineMs) await sleep(clock, pollMs);
  const holderPid = directory.lockHolderPid();
  if (holderPid !== undefined) process.kill(holderPid, "SIGKILL");
  if (lastState !== undefined && !areRulesRemoved && !keepsRules)
    await removeFromHost(lastState.serviceCidr, defaultPrivateAddress);
  if (options.keepsDirectory) directory.removeTlsKeys();
  else directory.remove();
}

/** Returns the last line of the log, which usually explains why the process exited. */
function lastLine(path: string): string {
  try {
    return readFileSync(path, "utf8").trimEnd().split("\n").at(-1)?.slice(0, 500) ?? "";
  } catch {
    return "its log cannot be read";
  }
}
