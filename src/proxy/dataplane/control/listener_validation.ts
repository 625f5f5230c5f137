import type { EndpointAddress, Exposure, Listener, RelayOptions } from "../../state.ts";
import { cidr, integer, ipv4, listOf, object, ProtocolError, port, text } from "./validation.ts";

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
  const listener = object(value, at);
  const frontend = object(listener.frontend, `${at}.frontend`);
  const frontendPort = port(frontend.port, `${at}.frontend.port`);
  if (frontend.type !== "clusterIP" && frontend.type !== "nodePort")
    throw new ProtocolError(`${at}.frontend.type is ${JSON.stringify(frontend.type)}, expected clusterIP or nodePort`);
  const { affinitySeconds, exposure, inside, isSilent, sources, relay } = listener;
  return {
    key: text(listener.key, `${at}.key`),
    protocol: protocolOf(listener.protocol, at),
    frontend:
      frontend.type === "nodePort"
        ? { type: "nodePort", port: frontendPort }
        : { type: "clusterIP", address: ipv4(frontend.address, `${at}.frontend.address`), port: frontendPort },
    ...(exposure === undefined ? {} : { exposure: oneOf(exposures, exposure, `${at}.exposure`) }),
    endpoints: endpoints(listener.endpoints, `${at}.endpoints`),
    ...(inside === undefined ? {} : { inside: endpoints(inside, `${at}.inside`) }),
    ...(isSilent === true ? { isSilent } : {}),
    ...(listener.otherPorts === true ? { otherPorts: true } : {}),
    ...(affinitySeconds === undefined ? {} : { affinitySeconds: integer(affinitySeconds, `${at}.affinitySeconds`, 1) }),
    ...(sources === undefined ? {} : { sources: listOf(sources, `${at}.sources`, cidr) }),
    ...(relay === undefined ? {} : { relay: relayOptions(relay, `${at}.relay`) }),
  };
}

export function protocolOf(protocol: unknown, at: string): "TCP" | "UDP" {
  return oneOf(["TCP", "UDP"], protocol, `${at}.protocol`);
}

function oneOf<const T extends string | number>(allowed: readonly T[], value: unknown, at: string): T {
  const found = allowed.find((candidate) => candidate === value);
  if (found === undefined)
    throw new ProtocolError(`${at} is ${JSON.stringify(value)}, expected ${allowed.join(" or ")}`);
  return found;
}

function endpoints(value: unknown, at: string): EndpointAddress[] {
  return listOf(value, at, (item, itemPath) => {
    const { address, port: portValue } = object(item, itemPath);
    return { address: ipv4(address, `${itemPath}.address`), port: port(portValue, `${itemPath}.port`) };
  });
}

function relayOptions(value: unknown, at: string): RelayOptions {
  const { balance, proxyProtocol, maxConnections } = object(value, at);
  return {
    ...(balance === undefined ? {} : { balance: oneOf(["leastConnections"], balance, `${at}.balance`) }),
    ...(proxyProtocol === undefined ? {} : { proxyProtocol: oneOf([1, 2], proxyProtocol, `${at}.proxyProtocol`) }),
    ...(maxConnections === undefined ? {} : { maxConnections: integer(maxConnections, `${at}.maxConnections`, 1) }),
  };
}
