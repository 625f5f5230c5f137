/** Runs a probe or lifecycle hook handler once, and returns its result. */
import { abortAfter, type Clock } from "../../env/clock.ts";
import { type HttpClient, readBodyText } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import type { LifecycleHandler, Probe } from "../../kinds/core/pod/container.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { type AnyContainer, expand } from "../container/environment.ts";
import { type ContainerRuntime, RuntimeError } from "../container/runtime.ts";
import type { Dialer } from "../host.ts";
import { decodeHealthStatus, encodeHealthRequest, healthMethod } from "./grpc_health.ts";

export type AnyProbe = DeepReadonly<Probe>;
export type AnyHandler = DeepReadonly<LifecycleHandler>;

/** Tracks the containers that are briefly paused for a backup or a snapshot. */
export interface PausedContainers {
  /** Returns a promise that resolves when the container is unpaused, or undefined if it is not paused. */
  untilUnpaused(containerId: string): Promise<void> | undefined;
  wasPausedSince(containerId: string, monotonicMs: number): boolean;
}

export interface ProbeEffects {
  readonly paused?: PausedContainers | undefined;
  readonly runtime: ContainerRuntime;
  readonly http: HttpClient;
  readonly dialer: Dialer;
  readonly clock: Clock;
}

export interface ProbeTarget {
  readonly container: AnyContainer;
  readonly containerId: string;
  readonly podIp: string;
}

export interface ProbeResult {
  readonly ok: boolean;
  /** The text that follows "Readiness probe failed: " in the event. */
  readonly message: string;
  /** True if the probe passed, but `message` must be reported as a warning. */
  readonly isWarning?: boolean;
}

const maxRedirects = 10;
/** Output beyond this size is discarded. */
const maxOutputLength = 10 * 1024;

export function portOf(container: AnyContainer, port: number | string): number {
  if (typeof port === "number") return port;
  const namedPort = container.ports?.find(({ name }) => name === port)?.containerPort;
  const number = namedPort ?? Number(port);
  if (Number.isInteger(number) && number >= 1 && number <= 65535) return number;
  throw new Error(`invalid port: the container ${container.name} has no port named "${port}"`);
}

/**
 * Expands $(NAME) in a probe's command. As in the Kubernetes kubelet, only literal values from the container's spec are
 * used, and "$$" becomes "$".
 */
export function expandProbeCommand(probe: AnyProbe, { env = [] }: AnyContainer): AnyProbe {
  if (probe.exec?.command === undefined) return probe;
  const variables = new Map(env.map(({ name, value = "" }) => [name, value]));
  return { ...probe, exec: { command: probe.exec.command.map((argument) => expand(argument, variables)) } };
}

/**
 * The maximum number of attempts for a probe that keeps being interrupted by container pauses. Without a limit, a slow
 * probe might be retried forever, because volume replication can pause a container every 10 s.
 */
const maxAttemptsIfPaused = 3;

/** Runs a probe. If it fails and Wherry paused the container in the meantime, it is retried after the pause. */
export async function runProbe(...args: Parameters<typeof runHandler>): Promise<ProbeResult> {
  const [{ paused, clock }, , { containerId }] = args;
  for (let attempt = 1; ; attempt++) {
    const startedMs = clock.monotonicMs();
    const result = await runHandler(...args);
    if (result.ok || attempt === maxAttemptsIfPaused || !paused?.wasPausedSince(containerId, startedMs)) return result;
  }
}

/** Runs a handler once. Never throws: an error is returned as a failed result. */
export async function runHandler(
  effects: ProbeEffects,
  handler: Pick<AnyProbe, "exec" | "httpGet" | "tcpSocket" | "grpc"> & Pick<AnyHandler, "sleep">,
  target: ProbeTarget,
  timeoutMs: number,
): Promise<ProbeResult> {
  const unpaused = effects.paused?.untilUnpaused(target.containerId);
  if (unpaused !== undefined) await unpaused;
  try {
    if (handler.exec) return await tryExec(effects, handler.exec.command ?? [], target, timeoutMs);
    if (handler.httpGet) return await tryHttp(effects, handler.httpGet, target, timeoutMs);
    if (handler.tcpSocket) {
      const { host, port } = handler.tcpSocket;
      return await tryTcp(effects, host || target.podIp, portOf(target.container, port), timeoutMs);
    }
    if (handler.grpc) return await tryGrpc(effects, handler.grpc, target.podIp, timeoutMs);
    return { ok: false, message: "missing probe handler" };
  } catch (error) {
    return { ok: false, message: describeError(error) };
  }
}

async function tryExec(
  { runtime }: ProbeEffects,
  command: readonly string[],
  { containerId }: ProbeTarget,
  timeoutMs: number,
): Promise<ProbeResult> {
  const stream = await runtime.exec(containerId, { command, stdin: false, tty: false, timeoutMs });
  const decoder = new TextDecoder();
  let output = "";
  const exit = stream.exitCode.then(
    (value) => ({ value, error: undefined }),
    (error: unknown) => ({ value: undefined, error }),
  );
  for await (const { bytes } of stream.output)
    if (output.length < maxOutputLength) output += decoder.decode(bytes, { stream: true });
  const { value, error } = await exit;
  if (error instanceof RuntimeError && error.code === "Timeout") {
    const commandLine = command.join(" ");
    return { ok: false, message: `command timed out: "${commandLine}" timed out after ${timeoutMs / 1000}s` };
  }
  if (error !== undefined) throw error;
  return { ok: value === 0, message: output.slice(0, maxOutputLength) };
}

async function tryHttp(
  { http, clock }: ProbeEffects,
  action: NonNullable<AnyProbe["httpGet"]>,
  target: ProbeTarget,
  timeoutMs: number,
): Promise<ProbeResult> {
  const scheme = (action.scheme ?? "HTTP").toLowerCase();
  const host = action.host || target.podIp;
  const path = action.path ?? "/";
  const url = `${scheme}://${host}:${portOf(target.container, action.port)}${path.startsWith("/") ? "" : "/"}${path}`;
  const headers = new Headers({ "user-agent": "kube-probe/1.37", accept: "*/*", connection: "close" });
  for (const { name, value } of action.httpHeaders ?? []) headers.set(name, value);
  const timeout = abortAfter(clock, timeoutMs);
  try {
    let current = new URL(url);
    for (let redirects = 0; redirects < maxRedirects; redirects++) {
      const response = await http.fetch(redirects === 0 ? url : current.href, {
        headers,
        redirect: "manual",
        signal: timeout.signal,
        ...(current.protocol === "https:" ? { tls: { insecureSkipVerify: true } } : {}),
      });
      const { status } = response;
      if (status < 300 || status >= 400) {
        await response.body?.cancel();
        const ok = status >= 200 && status < 300;
        return { ok, message: ok ? "" : `HTTP probe failed with statuscode: ${status}` };
      }
      const location = response.headers.get("location");
      const next = location === null || status === 304 ? undefined : new URL(location, current);
      // Do not follow a redirect to another host, whose response would not reflect this container's health.
      if (next?.hostname !== current.hostname) {
        // The status alone decides the result, so a body that is too long or too slow is left out.
        const body = await readBodyText(response.body, maxOutputLength).catch(() => "");
        return { ok: true, message: `Probe terminated redirects, Response body: ${body}`, isWarning: true };
      }
      await response.body?.cancel();
      current = next;
    }
    return { ok: false, message: `Get "${current.href}": stopped after ${maxRedirects} redirects` };
  } catch (error) {
    const reason = timeout.signal.aborted
      ? "context deadline exceeded (Client.Timeout exceeded while awaiting headers)"
      : connectionFailureMessage(error, host, portOf(target.container, action.port));
    return { ok: false, message: `Get "${url}": ${reason}` };
  } finally {
    timeout.cancel();
  }
}

function connectionFailureMessage(error: unknown, host: string, port: number): string {
  const text = describeError(error);
  if (/ConnectionRefused|ECONNREFUSED|refused|Unable to connect/i.test(text))
    return `dial tcp ${host}:${port}: connect: connection refused`;
  return text;
}

async function tryTcp(
  { dialer, clock }: ProbeEffects,
  host: string,
  port: number,
  timeoutMs: number,
): Promise<ProbeResult> {
  const timeout = abortAfter(clock, timeoutMs);
  try {
    const connection = await dialer.connect(host, port, timeout.signal);
    connection.close();
    return { ok: true, message: "" };
  } catch (error) {
    return {
      ok: false,
      message: timeout.signal.aborted ? `dial tcp ${host}:${port}: i/o timeout` : describeError(error),
    };
  } finally {
    timeout.cancel();
  }
}

/** The gRPC status code UNIMPLEMENTED. */
const grpcUnimplemented = 12;

async function tryGrpc(
  { dialer, clock }: ProbeEffects,
  { port, service = "" }: NonNullable<AnyProbe["grpc"]>,
  host: string,
  timeoutMs: number,
): Promise<ProbeResult> {
  const timeout = abortAfter(clock, timeoutMs);
  const failure = (message: string): ProbeResult => ({ ok: false, message });
  try {
    const response = await dialer.callGrpc(host, port, healthMethod, encodeHealthRequest(service), timeout.signal);
    if (response.code === grpcUnimplemented)
      return failure(
        `error: this server does not implement the grpc health protocol (grpc.health.v1.Health): ${response.message}`,
      );
    if (response.code !== 0) return failure(`error: health rpc probe failed: ${response.message}`);
    const status = decodeHealthStatus(response.body);
    return status === "SERVING" ? { ok: true, message: "" } : failure(`service unhealthy (responded with "${status}")`);
  } catch (error) {
    return failure(
      timeout.signal.aborted
        ? `timeout: health rpc did not complete within ${timeoutMs / 1000}s`
        : `error: failed to connect service at "${host}:${port}": ${describeError(error)}`,
    );
  } finally {
    timeout.cancel();
  }
}
