import { cidrFamily, ipFamily } from "../../../lib/ip.ts";
import type { EndpointAddress, Exposure, Ipv6Port, Listener, RelayOptions } from "../../state.ts";
import {
  checkCidr,
  checkInteger,
  checkIpv4,
  checkListOf,
  checkObject,
  checkPortNumber,
  checkString,
  ProtocolError,
} from "./validation.ts";

/** The exposure determines which clients keep their source IP and which are masqueraded (see `Exposure`). */
const exposures: readonly Exposure[] = ["cluster", "outside", "local", "host"];

/**
 * Validates a listener from the state file or the control socket. `at` is the field path for error messages. The
 * optional fields include:
 * - `inside`: the endpoints for clients inside the cluster.
 * - `isSilent`: drop packets instead of rejecting them if there are no endpoints.
 * - `otherPorts`: forward all ports that no other listener matches.
 * - `sources`: the allowed client CIDRs.
 * - `relay`: options for the userspace proxy.
 */
export function checkListener(value: unknown, at: string): Listener {
  const listener = checkObject(value, at);
  const frontend = checkObject(listener.frontend, `${at}.frontend`);
  const frontendPort = checkPortNumber(frontend.port, `${at}.frontend.port`);
  if (frontend.type !== "clusterIP" && frontend.type !== "nodePort")
    throw new ProtocolError(`${at}.frontend.type is ${JSON.stringify(frontend.type)}, expected clusterIP or nodePort`);
  const { affinitySeconds, inside, isSilent, sources, relay } = listener;
  // A state from before 0.1.1 has no exposure for a node port.
  const exposure = listener.exposure ?? (frontend.type === "nodePort" ? "outside" : undefined);
  return {
    key: checkString(listener.key, `${at}.key`),
    protocol: checkProtocol(listener.protocol, at),
    frontend:
      frontend.type === "nodePort"
        ? { type: "nodePort", port: frontendPort }
        : { type: "clusterIP", address: checkIpv4(frontend.address, `${at}.frontend.address`), port: frontendPort },
    ...(exposure === undefined ? {} : { exposure: oneOf(exposures, exposure, `${at}.exposure`) }),
    endpoints: checkEndpoints(listener.endpoints, `${at}.endpoints`),
    ...(inside === undefined ? {} : { inside: checkEndpoints(inside, `${at}.inside`) }),
    ...(isSilent === true ? { isSilent } : {}),
    ...(listener.otherPorts === true ? { otherPorts: true } : {}),
    ...(affinitySeconds === undefined
      ? {}
      : { affinitySeconds: checkInteger(affinitySeconds, `${at}.affinitySeconds`, 1) }),
    ...(sources === undefined ? {} : { sources: checkListOf(sources, `${at}.sources`, checkCidr) }),
    ...(relay === undefined ? {} : { relay: checkRelayOptions(relay, `${at}.relay`) }),
  };
}

export function checkIpv6Port(value: unknown, at: string): Ipv6Port {
  const { protocol, port, endpoints, allowLists, keptAddresses, affinitySeconds, relay } = checkObject(value, at);
  const checkIpv6 = (familyOf: typeof ipFamily) => (item: unknown, itemPath: string) => {
    const text = checkString(item, itemPath);
    if (familyOf(text) !== "IPv6") throw new ProtocolError(`${itemPath} is ${JSON.stringify(text)}, expected IPv6`);
    return text;
  };
  return {
    protocol: checkProtocol(protocol, at),
    port: checkPortNumber(port, `${at}.port`),
    endpoints: checkEndpoints(endpoints, `${at}.endpoints`),
    allowLists: checkListOf(allowLists, `${at}.allowLists`, (list, listPath) =>
      checkListOf(list, listPath, checkIpv6(cidrFamily)),
    ),
    keptAddresses: checkListOf(keptAddresses, `${at}.keptAddresses`, checkIpv6(ipFamily)),
    ...(affinitySeconds === undefined
      ? {}
      : { affinitySeconds: checkInteger(affinitySeconds, `${at}.affinitySeconds`, 1) }),
    ...(relay === undefined ? {} : { relay: checkRelayOptions(relay, `${at}.relay`) }),
  };
}

export function checkProtocol(protocol: unknown, at: string): "TCP" | "UDP" {
  return oneOf(["TCP", "UDP"], protocol, `${at}.protocol`);
}

function oneOf<const T extends string | number>(allowed: readonly T[], value: unknown, at: string): T {
  const found = allowed.find((candidate) => candidate === value);
  if (found === undefined)
    throw new ProtocolError(`${at} is ${JSON.stringify(value)}, expected ${allowed.join(" or ")}`);
  return found;
}

function checkEndpoints(value: unknown, at: string): EndpointAddress[] {
  return checkListOf(value, at, (item, itemPath) => {
    const { address, port: portValue } = checkObject(item, itemPath);
    return { address: checkIpv4(address, `${itemPath}.address`), port: checkPortNumber(portValue, `${itemPath}.port`) };
  });
}

function checkRelayOptions(value: unknown, at: string): RelayOptions {
  const { balance, proxyProtocol, maxConnections } = checkObject(value, at);
  return {
    ...(balance === undefined ? {} : { balance: oneOf(["leastConnections"], balance, `${at}.balance`) }),
    ...(proxyProtocol === undefined ? {} : { proxyProtocol: oneOf([1, 2], proxyProtocol, `${at}.proxyProtocol`) }),
    ...(maxConnections === undefined
      ? {}
      : { maxConnections: checkInteger(maxConnections, `${at}.maxConnections`, 1) }),
  };
}
