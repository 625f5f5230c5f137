import type {
  ClusterRecords,
  EndpointGroup,
  NamedPort,
  NamedService,
  RuleBlock,
} from "../../../dns/cluster_records.ts";
import type { Directive } from "../../../dns/directives.ts";
import { ipFamily } from "../../../lib/ip.ts";
import { integer, ipv4, listOf, object, ProtocolError, text } from "./validation.ts";

/**
 * Validates the DNS part of the proxy's state, as read from the state file or the control socket. `at` is the field
 * path for error messages.
 */
export function checkDnsState(value: unknown, at: string): ClusterRecords {
  const dnsState = object(value, at);
  return {
    domain: text(dnsState.domain, `${at}.domain`),
    addresses: listOf(dnsState.addresses, `${at}.addresses`, ipv4),
    namespaces: listOf(dnsState.namespaces, `${at}.namespaces`, text),
    services: listOf(dnsState.services, `${at}.services`, checkNamedService),
    hosts: listOf(dnsState.hosts ?? [], `${at}.hosts`, (item, itemPath) => {
      const host = object(item, itemPath);
      return {
        address: checkIpAddress(host.address, `${itemPath}.address`),
        names: listOf(host.names, `${itemPath}.names`, text),
      };
    }),
    aliases: listOf(dnsState.aliases ?? [], `${at}.aliases`, (item, itemPath) => {
      const { name, target } = object(item, itemPath);
      return { name: text(name, `${itemPath}.name`), target: text(target, `${itemPath}.target`) };
    }),
    ...(dnsState.rules === undefined ? {} : { rules: listOf(dnsState.rules, `${at}.rules`, checkRuleBlock) }),
    forwards: listOf(dnsState.forwards ?? [], `${at}.forwards`, (item, itemPath) => {
      const { zone, servers } = object(item, itemPath);
      return { zone: text(zone, `${itemPath}.zone`), servers: listOf(servers, `${itemPath}.servers`, text) };
    }),
  };
}

function checkRuleBlock(value: unknown, at: string): RuleBlock {
  const { zones, directives } = object(value, at);
  return {
    zones: listOf(zones, `${at}.zones`, text),
    directives: listOf(directives, `${at}.directives`, checkDirective),
  };
}

/** Validates a Corefile directive. `words` holds its name and arguments, and `block` holds its nested directives. */
function checkDirective(value: unknown, at: string): Directive {
  const { words, block } = object(value, at);
  return { words: listOf(words, `${at}.words`, text), block: listOf(block, `${at}.block`, checkDirective) };
}

export function checkNamedService(value: unknown, at: string): NamedService {
  // `alias` is the target of an ExternalName Service, and `otherNames` are extra DNS names for the Service itself.
  // `networks` and `pods` are set only for Docker Compose services.
  const { namespace, name, alias, otherNames, networks, pods, addresses, ports, endpoints } = object(value, at);
  return {
    namespace: text(namespace, `${at}.namespace`),
    name: text(name, `${at}.name`),
    ...(alias === undefined ? {} : { alias: text(alias, `${at}.alias`) }),
    ...(otherNames === undefined ? {} : { otherNames: listOf(otherNames, `${at}.otherNames`, text) }),
    ...(networks === undefined ? {} : { networks: listOf(networks, `${at}.networks`, text) }),
    ...(pods === undefined ? {} : { pods: listOf(pods, `${at}.pods`, checkPod) }),
    ...(addresses === undefined ? {} : { addresses: listOf(addresses, `${at}.addresses`, checkIpAddress) }),
    ports: listOf(ports, `${at}.ports`, checkPort),
    endpoints: listOf(endpoints, `${at}.endpoints`, checkGroup),
  };
}

function checkPod(value: unknown, at: string) {
  const pod = object(value, at);
  return { name: text(pod.name, `${at}.name`), address: checkIpAddress(pod.address, `${at}.address`) };
}

function checkPort(value: unknown, at: string): NamedPort {
  const { name, protocol, port } = object(value, at);
  return {
    name: text(name, `${at}.name`),
    protocol: text(protocol, `${at}.protocol`),
    port: integer(port, `${at}.port`, 0),
  };
}

function checkGroup(value: unknown, at: string): EndpointGroup {
  const { ports, members } = object(value, at);
  return {
    ports: listOf(ports, `${at}.ports`, checkPort),
    members: listOf(members, `${at}.members`, (item, itemPath) => {
      const member = object(item, itemPath);
      const { hostname } = member;
      return {
        address: checkIpAddress(member.address, `${itemPath}.address`),
        ...(hostname === undefined ? {} : { hostname: text(hostname, `${itemPath}.hostname`) }),
      };
    }),
  };
}

function checkIpAddress(value: unknown, at: string): string {
  const ip = text(value, at);
  if (ipFamily(ip) === undefined) throw new ProtocolError(`${at} is ${JSON.stringify(ip)}, expected an IP address`);
  return ip;
}
