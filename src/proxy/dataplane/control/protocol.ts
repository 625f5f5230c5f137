/**
 * The messages of the control socket: one JSON object per line. They are validated by hand, because zod would increase
 * the proxy process's memory by 8 MB, or one third. The control plane and the tests also use this file.
 */

import type { HttpMetrics } from "../../http_metrics.ts";
import type { HealthCheck, HostListeningPort, ProxyState } from "../../state.ts";
import type { DataplaneStatus, HttpStatus } from "../dataplane.ts";
import { checkDnsState, checkNamedService } from "./dns_validation.ts";
import { checkHttp } from "./http_validation.ts";
import { checkListener, protocolOf } from "./listener_validation.ts";
import type { ListChange, StateChange } from "./state_change.ts";
import { array, cidr, integer, ipv4, listOf, object, ProtocolError, port, text } from "./validation.ts";

/**
 * The version of the control protocol. A running proxy with a different version is replaced.
 * - Version 2 added DNS.
 * - Version 3 added HTTP.
 * - Version 4 added source IP handling (`exposure`) and incremental changes.
 * - Version 5 added the ingress-nginx filters.
 * - Version 6 added forwarding of unlisted ports (`otherPorts`).
 * - Version 7 added TLSRoutes and deduplicated CA bundles (`sharedPems`).
 */
export const protocolVersion = 7;
export const maxLineBytes = 32 * 1024 * 1024;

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
  | { readonly id: number; readonly type: "status" }
  | { readonly id: number; readonly type: "figures" }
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
    }
  | { readonly id: number; readonly ok: false; readonly error: string };

export function parseHello(line: string): Hello {
  const hello = object(parseJson(line), "hello");
  return {
    protocol: integer(hello.protocol, "protocol", 1),
    version: text(hello.version, "version"),
    pid: integer(hello.pid, "pid", 1),
  };
}

export function parseRequest(line: string): Request {
  const request = object(parseJson(line), "request");
  const id = integer(request.id, "id", 0);
  switch (request.type) {
    case "apply":
      return { id, type: "apply", state: checkState(request.state) };
    case "change":
      return { id, type: "change", change: checkChange(request.change) };
    case "status":
    case "figures":
    case "retire":
      return { id, type: request.type };
    case "shutdown":
      return {
        id,
        type: "shutdown",
        drainMs: integer(request.drainMs, "drainMs", 0),
        removeRules: request.removeRules === true,
      };
    default:
      throw new ProtocolError(
        `Unknown request type ${JSON.stringify(request.type)}: expected apply, change, status, figures, shutdown or retire`,
      );
  }
}

export function parseReply(line: string): Reply {
  const reply = object(parseJson(line), "reply");
  const id = integer(reply.id, "id", 0);
  if (reply.ok !== true) return { id, ok: false, error: text(reply.error, "error") };
  return {
    id,
    ok: true,
    ...(reply.generation === undefined ? {} : { generation: integer(reply.generation, "generation", 0) }),
    ...(reply.status === undefined ? {} : { status: checkStatus(reply.status) }),
    ...(reply.figures === undefined ? {} : { figures: checkMetrics(reply.figures) }),
  };
}

/**
 * Validates a state from the state file or the control socket. Validation matters because its values are inserted into
 * nft commands.
 */
export function checkState(value: unknown): ProxyState {
  const state = object(value, "state");
  if (state.version !== 1) throw new ProtocolError(`state.version is ${JSON.stringify(state.version)}, expected 1`);
  const range = object(state.nodePortRange, "state.nodePortRange");
  // `names` holds the DNS records, and `otherClusterIps` are the ClusterIPs outside `serviceCidr`.
  const { keptPorts, names, http, ownEndpoints, healthChecks, otherClusterIps } = state;
  return {
    version: 1,
    generation: integer(state.generation, "state.generation", 0),
    serviceCidr: cidr(state.serviceCidr, "state.serviceCidr"),
    ...(otherClusterIps === undefined ? {} : { otherClusterIps: listOf(otherClusterIps, "otherClusterIps", ipv4) }),
    clusterCidr: cidr(state.clusterCidr, "state.clusterCidr"),
    nodePortRange: { from: port(range.from, "nodePortRange.from"), to: port(range.to, "nodePortRange.to") },
    listeners: listOf(state.listeners, "state.listeners", checkListener),
    ...checkLists({ ownEndpoints, keptPorts, healthChecks }),
    ...(names === undefined ? {} : { names: checkDnsState(names, "state.names") }),
    ...(http === undefined ? {} : { http: checkHttp(http, "state.http") }),
  };
}

/**
 * Validates the lists that appear in both full states and incremental changes. `ownEndpoints` are the endpoint IPs on
 * this node. `keptPorts` belong to host processes and are not forwarded.
 */
function checkLists(lists: Readonly<Record<"ownEndpoints" | "keptPorts" | "healthChecks", unknown>>) {
  const { ownEndpoints, keptPorts, healthChecks } = lists;
  return {
    ...(ownEndpoints === undefined ? {} : { ownEndpoints: listOf(ownEndpoints, "ownEndpoints", ipv4) }),
    ...(keptPorts === undefined ? {} : { keptPorts: listOf(keptPorts, "keptPorts", checkKeptPort) }),
    ...(healthChecks === undefined ? {} : { healthChecks: listOf(healthChecks, "healthChecks", checkHealthCheck) }),
  };
}

/**
 * Validates an incremental change from the change log or the control socket. `from` and `to` are state generations, and
 * `named` holds the changes to the Services' DNS records.
 */
export function checkChange(value: unknown): StateChange {
  const { from, to, listeners, named, ownEndpoints, keptPorts, healthChecks } = object(value, "change");
  return {
    from: integer(from, "change.from", 0),
    to: integer(to, "change.to", 0),
    listeners: checkListChange(listeners, "change.listeners", checkListener),
    ...checkLists({ ownEndpoints, keptPorts, healthChecks }),
    ...(named === undefined ? {} : { named: checkListChange(named, "change.named", checkNamedService) }),
  };
}

function checkListChange<T>(value: unknown, at: string, check: (item: unknown, at: string) => T): ListChange<T> {
  const { put, drop } = object(value, at);
  return { put: listOf(put, `${at}.put`, check), drop: listOf(drop, `${at}.drop`, text) };
}

function checkHealthCheck(value: unknown, at: string): HealthCheck {
  const { port: portValue, namespace, name, localEndpoints } = object(value, at);
  return {
    port: port(portValue, `${at}.port`),
    namespace: text(namespace, `${at}.namespace`),
    name: text(name, `${at}.name`),
    localEndpoints: integer(localEndpoints, `${at}.localEndpoints`, 0),
  };
}

function checkKeptPort(value: unknown, at: string): HostListeningPort {
  const { protocol, address, port: portValue } = object(value, at);
  return {
    protocol: protocolOf(protocol, at),
    address: ipv4(address, `${at}.address`),
    port: port(portValue, `${at}.port`),
  };
}

function checkStatus(value: unknown): DataplaneStatus {
  const status = object(value, "status");
  const count = (name: string) => integer(status[name], `status.${name}`, 0);
  return {
    generation: count("generation"),
    listeners: count("listeners"),
    connections: count("connections"),
    refusedConnections: count("refusedConnections"),
    flows: count("flows"),
    ...(status.http === undefined ? {} : { http: checkHttpStatus(status.http) }),
  };
}

function checkMetrics(value: unknown): Readonly<Record<string, HttpMetrics>> {
  const numbers = (list: unknown, at: string) => array(list, at).map((item) => integer(item, at, 0));
  const metricsByRoute = Object.entries(object(value, "figures")).map(([key, item]): [string, HttpMetrics] => {
    const at = `figures of ${key}`;
    const route = object(item, at);
    const count = (name: string) => integer(Math.round(Number(route[name])), `${at}.${name}`, 0);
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

function checkHttpStatus(value: unknown): HttpStatus {
  const { listeners } = object(value, "status.http");
  return {
    listeners: array(listeners, "status.http.listeners").map((item, n) => {
      const at = `status.http.listeners[${n}]`;
      const { port: portValue, address, problem } = object(item, at);
      return {
        port: port(portValue, `${at}.port`),
        ...(address === undefined ? {} : { address: ipv4(address, `${at}.address`) }),
        ...(problem === undefined ? {} : { problem: text(problem, `${at}.problem`) }),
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
