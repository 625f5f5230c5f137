import { parseCidr } from "../../../lib/cidr/cidr_set.ts";
import type { ProxyLinkStatus } from "../../../wherry_api/networking/relay_change.ts";
import type { PrivateRoute, RelayedPort, RelayState } from "../../relay_state.ts";
import { checkInteger, checkListOf, checkObject, checkPortNumber, checkString, ProtocolError } from "./validation.ts";

export function checkRelayState(value: unknown, at: string): RelayState {
  const state = checkObject(value, at);
  const roster = checkObject(state.roster, `${at}.roster`);
  const list = checkObject(state.list, `${at}.list`);
  return {
    address: checkString(state.address, `${at}.address`),
    relayKey: checkString(state.relayKey, `${at}.relayKey`),
    clusterKey: checkString(state.clusterKey, `${at}.clusterKey`),
    server: checkString(state.server, `${at}.server`),
    roster: {
      claim: checkString(roster.claim, `${at}.roster.claim`),
      revision: checkInteger(roster.revision, `${at}.roster.revision`, 0),
      servers: checkListOf(roster.servers, `${at}.roster.servers`, checkString),
    },
    list: {
      revision: checkInteger(list.revision, `${at}.list.revision`, 0),
      domains: checkListOf(list.domains, `${at}.list.domains`, checkString),
      ports: checkListOf(list.ports, `${at}.list.ports`, checkPortNumber),
    },
    domains: checkListOf(state.domains, `${at}.domains`, checkString),
    ...(state.privateRoutes !== undefined && {
      privateRoutes: checkListOf(state.privateRoutes, `${at}.privateRoutes`, checkPrivateRoute),
    }),
    ports: checkListOf(state.ports, `${at}.ports`, checkRelayedPort),
    ...(state.isStandby === true && { isStandby: true }),
  };
}

function checkPrivateRoute(value: unknown, at: string): PrivateRoute {
  const { domain, key } = checkObject(value, at);
  return { domain: checkString(domain, `${at}.domain`), key: checkString(key, `${at}.key`) };
}

function checkRelayedPort(value: unknown, at: string): RelayedPort {
  const { port, allowLists, isApi, ...rest } = checkObject(value, at);
  const target = checkObject(rest.target, `${at}.target`);
  return {
    port: checkPortNumber(port, `${at}.port`),
    target: {
      address: checkString(target.address, `${at}.target.address`),
      port: checkPortNumber(target.port, `${at}.target.port`),
    },
    allowLists: checkListOf(allowLists, `${at}.allowLists`, (list, listAt) => checkListOf(list, listAt, checkRange)),
    ...(isApi === true && { isApi }),
  };
}

function checkRange(value: unknown, at: string): string {
  const range = checkString(value, at);
  if (parseCidr(range) === undefined) throw new ProtocolError(`${at} is ${JSON.stringify(range)}, expected a CIDR`);
  return range;
}

export function checkRelayStatus(value: unknown, at: string): ProxyLinkStatus {
  const { isConnected, problem, closedPorts, isListPending } = checkObject(value, at);
  return {
    isConnected: isConnected === true,
    ...(isListPending === true && { isListPending }),
    ...(problem !== undefined && { problem: checkString(problem, `${at}.problem`) }),
    closedPorts: checkListOf(closedPorts, `${at}.closedPorts`, (item, itemAt) => {
      const closed = checkObject(item, itemAt);
      return {
        port: checkPortNumber(closed.port, `${itemAt}.port`),
        problem: checkString(closed.problem, `${itemAt}.problem`),
      };
    }),
  };
}
