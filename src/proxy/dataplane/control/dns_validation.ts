import type { ClusterRecords, DnsPort, DnsService, EndpointGroup, RuleBlock } from "../../../dns/cluster_records.ts";
import type { Directive } from "../../../dns/directives.ts";
import { ipFamily } from "../../../lib/ip.ts";
import { checkInteger, checkIpv4, checkListOf, checkObject, checkString, ProtocolError } from "./validation.ts";

/**
 * Validates the DNS part of the proxy's state, as read from the state file or the control socket. `at` is the field
 * path for error messages.
 */
export function checkDnsState(value: unknown, at: string): ClusterRecords {
  const dnsState = checkObject(value, at);
  return {
    domain: checkString(dnsState.domain, `${at}.domain`),
    addresses: checkListOf(dnsState.addresses, `${at}.addresses`, checkIpv4),
    namespaces: checkListOf(dnsState.namespaces, `${at}.namespaces`, checkString),
    services: checkListOf(dnsState.services, `${at}.services`, checkDnsService),
    hosts: checkListOf(dnsState.hosts ?? [], `${at}.hosts`, (item, itemPath) => {
      const host = checkObject(item, itemPath);
      return {
        address: checkIpAddress(host.address, `${itemPath}.address`),
        names: checkListOf(host.names, `${itemPath}.names`, checkString),
      };
    }),
    aliases: checkListOf(dnsState.aliases ?? [], `${at}.aliases`, (item, itemPath) => {
      const { name, target } = checkObject(item, itemPath);
      return { name: checkString(name, `${itemPath}.name`), target: checkString(target, `${itemPath}.target`) };
    }),
    ...(dnsState.rules === undefined ? {} : { rules: checkListOf(dnsState.rules, `${at}.rules`, checkRuleBlock) }),
    forwards: checkListOf(dnsState.forwards ?? [], `${at}.forwards`, (item, itemPath) => {
      const { zone, servers } = checkObject(item, itemPath);
      return {
        zone: checkString(zone, `${itemPath}.zone`),
        servers: checkListOf(servers, `${itemPath}.servers`, checkString),
      };
    }),
  };
}

function checkRuleBlock(value: unknown, at: string): RuleBlock {
  const { zones, directives } = checkObject(value, at);
  return {
    zones: checkListOf(zones, `${at}.zones`, checkString),
    directives: checkListOf(directives, `${at}.directives`, checkDirective),
  };
}

/** Validates a Corefile directive. `words` holds its name and arguments, and `block` holds its nested directives. */
function checkDirective(value: unknown, at: string): Directive {
  const { words, block } = checkObject(value, at);
  return {
    words: checkListOf(words, `${at}.words`, checkString),
    block: checkListOf(block, `${at}.block`, checkDirective),
  };
}

export function checkDnsService(value: unknown, at: string): DnsService {
  // `alias` is the target of an ExternalName Service, and `otherNames` are extra DNS names for the Service itself.
  // `networks` and `pods` are set only for Docker Compose services.
  const { namespace, name, alias, otherNames, networks, pods, addresses, ports, endpoints } = checkObject(value, at);
  return {
    namespace: checkString(namespace, `${at}.namespace`),
    name: checkString(name, `${at}.name`),
    ...(alias === undefined ? {} : { alias: checkString(alias, `${at}.alias`) }),
    ...(otherNames === undefined ? {} : { otherNames: checkListOf(otherNames, `${at}.otherNames`, checkString) }),
    ...(networks === undefined ? {} : { networks: checkListOf(networks, `${at}.networks`, checkString) }),
    ...(pods === undefined ? {} : { pods: checkListOf(pods, `${at}.pods`, checkPod) }),
    ...(addresses === undefined ? {} : { addresses: checkListOf(addresses, `${at}.addresses`, checkIpAddress) }),
    ports: checkListOf(ports, `${at}.ports`, checkPort),
    endpoints: checkListOf(endpoints, `${at}.endpoints`, checkEndpointGroup),
  };
}

function checkPod(value: unknown, at: string) {
  const pod = checkObject(value, at);
  return { name: checkString(pod.name, `${at}.name`), address: checkIpAddress(pod.address, `${at}.address`) };
}

function checkPort(value: unknown, at: string): DnsPort {
  const { name, protocol, port } = checkObject(value, at);
  return {
    name: checkString(name, `${at}.name`),
    protocol: checkString(protocol, `${at}.protocol`),
    port: checkInteger(port, `${at}.port`, 0),
  };
}

function checkEndpointGroup(value: unknown, at: string): EndpointGroup {
  const { ports, members } = checkObject(value, at);
  return {
    ports: checkListOf(ports, `${at}.ports`, checkPort),
    members: checkListOf(members, `${at}.members`, (item, itemPath) => {
      const member = checkObject(item, itemPath);
      const { hostname } = member;
      return {
        address: checkIpAddress(member.address, `${itemPath}.address`),
        ...(hostname === undefined ? {} : { hostname: checkString(hostname, `${itemPath}.hostname`) }),
      };
    }),
  };
}

function checkIpAddress(value: unknown, at: string): string {
  const ip = checkString(value, at);
  if (ipFamily(ip) === undefined) throw new ProtocolError(`${at} is ${JSON.stringify(ip)}, expected an IP address`);
  return ip;
}
