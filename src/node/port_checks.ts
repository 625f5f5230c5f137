/**
 * Checks whether a pod's TCP ports are open. The answer comes from the socket table of the pod's network namespace,
 * because servers such as sshd log every connection.
 */

import { abortAfter, type Clock, sleep } from "../env/clock.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import { listeningSockets } from "../lib/socket_table.ts";
import { CheckHistory } from "../wherry_api/networking/check_history.ts";
import type { PortCheck } from "../wherry_api/networking/checks.ts";
import type { Dialer } from "./host.ts";
import type { KernelFiles } from "./metrics/kernel_files.ts";

export interface PortCheckOptions {
  readonly kernelFiles: KernelFiles;
  readonly dialer: Dialer;
  readonly clock: Clock;
  isMemoryShort?(): boolean;
}

const connectTimeoutMs = 2000;

/** How long a result is reused, because reading a table blocks the process for several milliseconds. */
const maxAgeMs = { closed: 10_000, open: 55_000, openIfShort: 300_000 };

export interface PortRequest {
  readonly ports: readonly number[];
  /** If true, no earlier result is reused, and a port is connected to if the table cannot tell. */
  readonly isFresh: boolean;
}

export class PortChecker {
  readonly #options: PortCheckOptions;
  readonly #cache = new Map<string, { readonly expiresMs: number; readonly checks: PortCheck[] }>();
  readonly #history = new CheckHistory();

  constructor(options: PortCheckOptions) {
    this.#options = options;
  }

  /** Leaves out a port about which nothing is known. */
  async check(pod: Observed<Pod>, sandboxPid: number, request: PortRequest): Promise<PortCheck[]> {
    const { clock } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const [key, { expiresMs }] of this.#cache) if (expiresMs < nowMs) this.#cache.delete(key);
    const containers = pod.status.containerStatuses?.map(({ containerID, ready }) => [containerID, ready]);
    const key = JSON.stringify([pod.metadata.uid, sandboxPid, containers, request.ports]);
    const cached = request.isFresh ? undefined : this.#cache.get(key);
    if (cached !== undefined) return cached.checks;
    // Let other work run between the tables of many pods.
    await sleep(clock, 0);
    const checks = (await checkPorts(pod, sandboxPid, request, this.#options)).map((check) => {
      const lapse = this.#history.record(`${pod.metadata.uid} ${check.port}`, check.result === "open", clock.now());
      return lapse === undefined ? check : { ...check, lapse };
    });
    const isOpen = checks.every(({ result }) => result === "open");
    const kind = !isOpen ? "closed" : this.#options.isMemoryShort?.() ? "openIfShort" : "open";
    this.#cache.set(key, { expiresMs: nowMs + maxAgeMs[kind], checks });
    return checks;
  }
}

async function checkPorts(
  pod: Observed<Pod>,
  sandboxPid: number,
  { ports, isFresh }: PortRequest,
  options: PortCheckOptions,
): Promise<PortCheck[]> {
  const { podIP = "" } = pod.status;
  const readTable = (name: string) => options.kernelFiles.read(`/proc/${sandboxPid}/net/${name}`);
  // Reading a table scans the whole host's, even if it is empty, as for a server that listens only on [::].
  const ipv4Table = /^TCP: inuse 0 /m.test(readTable("sockstat") ?? "") ? "" : readTable("tcp");
  const sockets = listeningSockets(ipv4Table ?? "");
  const isListening = (port: number) =>
    sockets.some((socket) => socket.port === port && (socket.address === "0.0.0.0" || socket.address === podIP));
  if (!ports.every(isListening)) sockets.push(...listeningSockets(readTable("tcp6") ?? ""));
  const isTableComplete = ipv4Table !== undefined && !mayRedirectPorts(pod);
  const check = async (port: number): Promise<PortCheck[]> => {
    const subject = { namespace: pod.metadata.namespace ?? "", pod: pod.metadata.name, port };
    const isOpen =
      isListening(port) || (isTableComplete ? false : isFresh ? await accepts(podIP, port, options) : undefined);
    if (isOpen === undefined) return [];
    // The other sockets in the host's network are not the namespace's to see.
    const listening = pod.spec.hostNetwork ? [] : sockets.filter((socket) => socket.port !== port).slice(0, 20);
    if (isOpen) return [{ ...subject, result: "open", listening }];
    const loopback = sockets.filter((socket) => socket.port === port && /^(127\.|::1$)/.test(socket.address));
    if (loopback.length > 0) return [{ ...subject, result: "loopback", listening: loopback }];
    return [{ ...subject, result: "closed", listening }];
  };
  return (await Promise.all(ports.map(check))).flat();
}

/** Whether a port may be open without a socket in the table: through the pod's NAT rules or a sandboxed runtime. */
function mayRedirectPorts({ spec }: Observed<Pod>): boolean {
  return (
    spec.runtimeClassName !== undefined ||
    [...spec.containers, ...(spec.initContainers ?? [])].some(
      ({ securityContext }) =>
        securityContext?.privileged || securityContext?.capabilities?.add?.some((name) => /NET_ADMIN|ALL/.test(name)),
    )
  );
}

/** Undefined if the connection is neither accepted nor refused. */
async function accepts(
  address: string,
  port: number,
  { dialer, clock }: PortCheckOptions,
): Promise<boolean | undefined> {
  const timeout = abortAfter(clock, connectTimeoutMs);
  try {
    (await dialer.connect(address, port, timeout.signal)).close();
    return true;
  } catch (error) {
    return String(error).includes("connection refused") ? false : undefined;
  } finally {
    timeout.cancel();
  }
}
