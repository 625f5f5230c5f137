/**
 * The messages of the control socket: one JSON object per line. They are validated by hand, because zod would increase
 * the proxy process's memory by 8 MB, or one third. The control plane and the tests also use this file.
 */

import type { PathAnswers, PathAnswersQuery } from "../../../wherry_api/networking/path_answers.ts";
import type { HttpMetrics } from "../../http_metrics.ts";
import type { Probe, ProbeResult } from "../../probe.ts";
import type { RequestCounts } from "../../request_counts.ts";
import type { HealthCheck, HostListeningPort, ProxyState } from "../../state.ts";
import type { DataplaneStatus, HttpStatus } from "../dataplane.ts";
import { checkAnswersQuery, checkPathAnswers } from "./answers_validation.ts";
import { checkDnsService, checkDnsState } from "./dns_validation.ts";
import { validateHttpState } from "./http_validation.ts";
import { checkIpv6Port, checkListener, checkProtocol } from "./listener_validation.ts";
import { checkProbe, checkProbeResult } from "./probe_validation.ts";
import { checkRelayState, checkRelayStatus } from "./relay_validation.ts";
import type { ListChange, StateChange } from "./state_change.ts";
import {
  checkArray,
  checkCidr,
  checkInteger,
  checkIpv4,
  checkListOf,
  checkObject,
  checkPortNumber,
  checkString,
  ProtocolError,
} from "./validation.ts";

/**
 * The version of the control protocol. A running proxy with a different version is replaced.
 * - Version 2 added DNS.
 * - Version 3 added HTTP.
 * - Version 4 added source IP handling (`exposure`) and incremental changes.
 * - Version 5 added the ingress-nginx filters.
 * - Version 6 added forwarding of unlisted ports (`otherPorts`).
 * - Version 7 added TLSRoutes and deduplicated CA bundles (`sharedPems`).
 * - Version 8 added the probes that check domains.
 * - Version 9 added Traefik's middlewares.
 * - Version 10 added holds, and probes that follow redirects or check a single pod.
 * - Version 11 added the request log, and the counts for the apps' series.
 * - Version 12 added the output gate.
 * - Version 13 added the answers by path.
 * - Version 14 added the link to the relay.
 */
export const protocolVersion = 14;
/** While the state has a relay, `wherry up` sends a "heartbeat" this often. */
export const heartbeatIntervalMs = 1000;
export const maxLineBytes = 48 * 1024 * 1024;

/** The first message from the proxy. */
export interface Hello {
  readonly protocol: number;
  /** The version of the executable. */
  readonly version: string;
  readonly pid: number;
}

/**
 * A request to the proxy. "figures" fetches the HTTP metrics, and "retire" tells the proxy to hand over to a new proxy
 * process.
 */
export type Request =
  | { readonly id: number; readonly type: "apply"; readonly state: ProxyState }
  | { readonly id: number; readonly type: "change"; readonly change: StateChange }
  | { readonly id: number; readonly type: "heartbeat" }
  | { readonly id: number; readonly type: "status" }
  | { readonly id: number; readonly type: "figures" }
  | { readonly id: number; readonly type: "take-requests" }
  | { readonly id: number; readonly type: "answers"; readonly query: PathAnswersQuery }
  | { readonly id: number; readonly type: "probe"; readonly probe: Probe }
  | { readonly id: number; readonly type: "shutdown"; readonly drainMs: number; readonly removeRules: boolean }
  | { readonly id: number; readonly type: "retire" };

export type Reply =
  | {
      readonly id: number;
      readonly ok: true;
      readonly generation?: number;
      readonly status?: DataplaneStatus;
      /** The HTTP metrics, by route key. */
      readonly figures?: Readonly<Record<string, HttpMetrics>>;
      readonly requests?: readonly RequestCounts[];
      readonly answers?: readonly PathAnswers[];
      readonly probed?: ProbeResult;
    }
  | { readonly id: number; readonly ok: false; readonly error: string };

export function parseHello(line: string): Hello {
  const hello = checkObject(parseJson(line), "hello");
  return {
    protocol: checkInteger(hello.protocol, "protocol", 1),
    version: checkString(hello.version, "version"),
    pid: checkInteger(hello.pid, "pid", 1),
  };
}

export function parseRequest(line: string): Request {
  const request = checkObject(parseJson(line), "request");
  const id = checkInteger(request.id, "id", 0);
  switch (request.type) {
    case "apply":
      return { id, type: "apply", state: checkState(request.state) };
    case "change":
      return { id, type: "change", change: checkChange(request.change) };
    case "probe":
      return { id, type: "probe", probe: checkProbe(request.probe) };
    case "answers":
      return { id, type: "answers", query: checkAnswersQuery(request.query) };
    case "heartbeat":
    case "status":
    case "figures":
    case "take-requests":
    case "retire":
      return { id, type: request.type };
    case "shutdown":
      return {
        id,
        type: "shutdown",
        drainMs: checkInteger(request.drainMs, "drainMs", 0),
        removeRules: request.removeRules === true,
      };
    default:
      throw new ProtocolError(
        `Unknown request type ${JSON.stringify(request.type)}: expected apply, change, heartbeat, status, figures, take-requests, answers, probe, shutdown or retire`,
      );
  }
}

export function parseReply(line: string): Reply {
  const reply = checkObject(parseJson(line), "reply");
  const id = checkInteger(reply.id, "id", 0);
  if (reply.ok !== true) return { id, ok: false, error: checkString(reply.error, "error") };
  return {
    id,
    ok: true,
    ...(reply.generation === undefined ? {} : { generation: checkInteger(reply.generation, "generation", 0) }),
    ...(reply.status === undefined ? {} : { status: checkStatus(reply.status) }),
    ...(reply.figures === undefined ? {} : { figures: checkMetrics(reply.figures) }),
    ...(reply.requests === undefined ? {} : { requests: checkListOf(reply.requests, "requests", checkRequestCounts) }),
    ...(reply.answers === undefined ? {} : { answers: checkListOf(reply.answers, "answers", checkPathAnswers) }),
    ...(reply.probed === undefined ? {} : { probed: checkProbeResult(reply.probed) }),
  };
}

/**
 * Validates a state from the state file or the control socket. Validation matters because its values are inserted into
 * nft commands.
 */
export function checkState(value: unknown): ProxyState {
  const state = checkObject(value, "state");
  if (state.version !== 1) throw new ProtocolError(`state.version is ${JSON.stringify(state.version)}, expected 1`);
  const range = checkObject(state.nodePortRange, "state.nodePortRange");
  // `names` holds the DNS records, and `otherClusterIps` are the ClusterIPs outside `serviceCidr`.
  const { keptPorts, names, http, ownEndpoints, healthChecks, otherClusterIps, ipv6Ports, publicRelay } = state;
  return {
    version: 1,
    generation: checkInteger(state.generation, "state.generation", 0),
    serviceCidr: checkCidr(state.serviceCidr, "state.serviceCidr"),
    ...(otherClusterIps === undefined
      ? {}
      : { otherClusterIps: checkListOf(otherClusterIps, "otherClusterIps", checkIpv4) }),
    clusterCidr: checkCidr(state.clusterCidr, "state.clusterCidr"),
    nodePortRange: {
      from: checkPortNumber(range.from, "nodePortRange.from"),
      to: checkPortNumber(range.to, "nodePortRange.to"),
    },
    listeners: checkListOf(state.listeners, "state.listeners", checkListener),
    ...checkLists({ ownEndpoints, keptPorts, healthChecks }),
    ...(ipv6Ports === undefined ? {} : { ipv6Ports: checkListOf(ipv6Ports, "state.ipv6Ports", checkIpv6Port) }),
    ...(names === undefined ? {} : { names: checkDnsState(names, "state.names") }),
    ...(http === undefined ? {} : { http: validateHttpState(http, "state.http") }),
    ...(publicRelay === undefined ? {} : { publicRelay: checkRelayState(publicRelay, "state.publicRelay") }),
  };
}

/**
 * Validates the lists that appear in both full states and incremental changes. `ownEndpoints` are the endpoint IPs on
 * this node. `keptPorts` are the ports that host processes listen on, which the proxy must not forward.
 */
function checkLists(lists: Readonly<Record<"ownEndpoints" | "keptPorts" | "healthChecks", unknown>>) {
  const { ownEndpoints, keptPorts, healthChecks } = lists;
  return {
    ...(ownEndpoints === undefined ? {} : { ownEndpoints: checkListOf(ownEndpoints, "ownEndpoints", checkIpv4) }),
    ...(keptPorts === undefined ? {} : { keptPorts: checkListOf(keptPorts, "keptPorts", checkHostListeningPort) }),
    ...(healthChecks === undefined
      ? {}
      : { healthChecks: checkListOf(healthChecks, "healthChecks", checkHealthCheck) }),
  };
}

/**
 * Validates an incremental change from the change log or the control socket. `from` and `to` are state generations, and
 * `named` holds the changes to the Services' DNS records.
 */
export function checkChange(value: unknown): StateChange {
  const { from, to, listeners, named, ownEndpoints, keptPorts, healthChecks } = checkObject(value, "change");
  return {
    from: checkInteger(from, "change.from", 0),
    to: checkInteger(to, "change.to", 0),
    listeners: checkListChange(listeners, "change.listeners", checkListener),
    ...checkLists({ ownEndpoints, keptPorts, healthChecks }),
    ...(named === undefined ? {} : { named: checkListChange(named, "change.named", checkDnsService) }),
  };
}

function checkListChange<T>(value: unknown, at: string, check: (item: unknown, at: string) => T): ListChange<T> {
  const { put, drop } = checkObject(value, at);
  return { put: checkListOf(put, `${at}.put`, check), drop: checkListOf(drop, `${at}.drop`, checkString) };
}

function checkHealthCheck(value: unknown, at: string): HealthCheck {
  const { port: portValue, namespace, name, localEndpoints } = checkObject(value, at);
  return {
    port: checkPortNumber(portValue, `${at}.port`),
    namespace: checkString(namespace, `${at}.namespace`),
    name: checkString(name, `${at}.name`),
    localEndpoints: checkInteger(localEndpoints, `${at}.localEndpoints`, 0),
  };
}

function checkHostListeningPort(value: unknown, at: string): HostListeningPort {
  const { protocol, address, port: portValue } = checkObject(value, at);
  return {
    protocol: checkProtocol(protocol, at),
    address: checkIpv4(address, `${at}.address`),
    port: checkPortNumber(portValue, `${at}.port`),
  };
}

function checkStatus(value: unknown): DataplaneStatus {
  const status = checkObject(value, "status");
  const count = (name: string) => checkInteger(status[name], `status.${name}`, 0);
  return {
    generation: count("generation"),
    listeners: count("listeners"),
    connections: count("connections"),
    refusedConnections: count("refusedConnections"),
    flows: count("flows"),
    ...(status.http === undefined ? {} : { http: checkHttpStatus(status.http) }),
    ...(status.publicRelay !== undefined && {
      publicRelay: checkRelayStatus(status.publicRelay, "status.publicRelay"),
    }),
  };
}

function checkMetrics(value: unknown): Readonly<Record<string, HttpMetrics>> {
  const numbers = (list: unknown, at: string) => checkArray(list, at).map((item) => checkInteger(item, at, 0));
  const metricsByRoute = Object.entries(checkObject(value, "figures")).map(([key, item]): [string, HttpMetrics] => {
    const at = `figures of ${key}`;
    const route = checkObject(item, at);
    const count = (name: string) => checkInteger(Math.round(Number(route[name])), `${at}.${name}`, 0);
    return [
      key,
      {
        requests: count("requests"),
        // Request counts by status class, such as 2xx.
        classes: numbers(route.classes, `${at}.classes`),
        receivedBytes: count("receivedBytes"),
        sentBytes: count("sentBytes"),
        durationMs: count("durationMs"),
        durations: numbers(route.durations, `${at}.durations`),
      },
    ];
  });
  return Object.fromEntries(metricsByRoute);
}

function checkRequestCounts(value: unknown, at: string): RequestCounts {
  const counts = checkObject(value, at);
  const text = (name: string) => checkString(counts[name], `${at}.${name}`);
  const count = (item: unknown) => checkInteger(Math.floor(Number(item)), at, 0);
  const durations = Object.entries(checkObject(counts.durations, `${at}.durations`));
  return {
    namespace: text("namespace"),
    app: text("app"),
    name: text("name"),
    atMs: count(counts.atMs),
    requests: count(counts.requests),
    clientErrors: count(counts.clientErrors),
    serverErrors: count(counts.serverErrors),
    ...(counts.scanErrors === undefined ? {} : { scanErrors: count(counts.scanErrors) }),
    durations: Object.fromEntries(durations.map(([bucket, item]) => [bucket, count(item)])),
  };
}

function checkHttpStatus(value: unknown): HttpStatus {
  const { listeners, busyServices, heldRequests } = checkObject(value, "status.http");
  return {
    ...(heldRequests !== undefined && { heldRequests: checkInteger(heldRequests, "heldRequests", 0) }),
    ...(busyServices !== undefined && { busyServices: checkListOf(busyServices, "busyServices", checkString) }),
    listeners: checkArray(listeners, "status.http.listeners").map((item, n) => {
      const at = `status.http.listeners[${n}]`;
      const { port: portValue, address, problem } = checkObject(item, at);
      return {
        port: checkPortNumber(portValue, `${at}.port`),
        ...(address === undefined ? {} : { address: checkIpv4(address, `${at}.address`) }),
        ...(problem === undefined ? {} : { problem: checkString(problem, `${at}.problem`) }),
      };
    }),
  };
}

function parseJson(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch (cause) {
    throw new ProtocolError("Not a line of JSON", { cause });
  }
}
