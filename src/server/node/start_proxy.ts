/** Starts this node's networking: Services, DNS, the ingress proxy and load balancer addresses. */

import { EventRecorder } from "../../client/events.ts";
import { Informer } from "../../client/informer.ts";
import { Informers } from "../../client/informers.ts";
import type { RouteSources } from "../../ingress/observed_routes.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { runAddressAnnouncer } from "../../node/load_balancer/announcer.ts";
import { runHostReport } from "../../node/status/host_report.ts";
import { type ProxyController, startProxyController } from "../../proxy/controller.ts";
import { createHealthHandler, type ProxyHealth, proxyHeaderLength } from "../../proxy/health.ts";
import { withHttpPortStatus } from "../../proxy/http_ports.ts";
import { type DnsOptions, dnsConfigMapNames } from "../../proxy/observed_dns.ts";
import type { ProxyLink } from "../../proxy/state.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { ServerEnv } from "../server_env.ts";
import type { NodeAccess } from "./node_access.ts";
import { listenWhenFree } from "./optional_port.ts";

/**
 * Starts the controller that configures the proxy. The proxy is a separate process that forwards Service traffic, and
 * keeps running when this process exits.
 */
export function startProxy(
  access: NodeAccess,
  pods: Informer<Pod> | undefined,
  link: ProxyLink,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): ProxyController {
  const { clock, random, log } = env;
  const { proxyClient: client, localServer } = access;
  const events = new EventRecorder({ client, clock, log, component: "kube-proxy", host: config.nodeName });
  const informers = new Informers({ client, clock, random, log });
  const controller = startProxyController(
    {
      informers,
      pods,
      waitsForNetworkPolicies: pods !== undefined,
      dns: config.disable.includes("dns") ? undefined : watchDnsSources(access, events, config, env, lifecycle),
      http: config.disable.includes("ingress")
        ? undefined
        : { ...watchRouteSources(access, env, lifecycle), clusterDomain: config.clusterDomain },
      httpSettings: config.ingress,
      publicRelay: access.relay,
      link: withHttpPortStatus(
        link,
        { client: access.client, events, clock, log: log.with({ area: "ingress" }), nodeName: config.nodeName },
        lifecycle.stopSignal,
      ),
      clock,
      log: log.with({ area: "proxy" }),
      events,
      serviceCidr: config.serviceCidr,
      clusterCidr: config.clusterCidr,
      nodePortRange: config.nodePortRange,
      nodeName: config.nodeName,
      nodeIp: config.nodeIp,
      externalIps: config.node.externalIps,
      apiServer: localServer && { address: config.nodeIp, port: localServer.apiPort },
      serverPorts: localServer?.ports ?? [],
      listeningPorts: env.listeningPorts,
      hostIpv6: env.hostIpv6,
    },
    lifecycle.stopSignal,
  );
  informers.start(lifecycle.stopSignal);
  return controller;
}

/**
 * Serves kube-proxy's health port. Returns `env.listeningPorts` without that port, so that a Service or a host port
 * with the same number keeps its traffic.
 */
export function serveProxyHealth(
  health: () => ProxyHealth,
  access: Pick<NodeAccess, "confirmQuorum">,
  { bindAddress: address, proxyHealthPort: port }: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): ServerEnv["listeningPorts"] {
  if (port === 0) return env.listeningPorts;
  const handler = createHealthHandler(health, () => access.confirmQuorum(), env.clock);
  const options = { flag: "--proxy-health-port", purpose: "health checks for load balancers", address, port, handler };
  let isListening = false;
  const listening = listenWhenFree({ ...options, prefixLength: proxyHeaderLength }, env, lifecycle).then((listener) => {
    isListening = listener !== undefined;
  });
  lifecycle.trackTask("proxy health port", listening);
  return async () =>
    (await env.listeningPorts()).filter(
      (socket) => !(isListening && socket.protocol === "TCP" && socket.address === address && socket.port === port),
    );
}

/**
 * Announces the LoadBalancer IPs that are assigned to this node, and reports the host's networks and ports to the
 * cluster.
 */
export function announceAddresses(access: NodeAccess, config: Config, env: ServerEnv, lifecycle: Lifecycle) {
  const announcer = runAddressAnnouncer(
    {
      client: access.client,
      addressManager: env.addressManager,
      clock: env.clock,
      random: env.random,
      log: env.log.with({ area: "load-balancer" }),
      nodeName: config.nodeName,
      checkQuorum: () => access.confirmQuorum(),
      neighbours: () => access.otherServerUrls().map((url) => new URL(url).hostname),
    },
    lifecycle.stopSignal,
  );
  lifecycle.trackTask("load balancer addresses", announcer);
  const { listeningPorts, localNetworks, localAddresses, clock, log } = env;
  const reportOptions = {
    listeningPorts,
    localNetworks,
    localAddresses,
    localIpv6Addresses: env.localIpv6Addresses,
    closedToIpv6: env.closedToIpv6,
    clock,
    log,
    nodeName: config.nodeName,
    nodeIp: config.nodeIp,
  };
  lifecycle.trackTask(
    "host information",
    runHostReport({ ...reportOptions, client: access.kubeletClient }, lifecycle.stopSignal),
  );
}

/**
 * Watches the Namespaces, Nodes and ConfigMaps from which DNS records are built. The proxy needs these objects because
 * it is also the cluster's DNS server.
 */
function watchDnsSources(
  access: NodeAccess,
  events: EventRecorder,
  config: Config,
  { clock, random, log }: ServerEnv,
  lifecycle: Lifecycle,
): DnsOptions {
  const options = { client: access.client, clock, random, log };
  const informers = new Informers(options);
  const namespaces = informers.of(namespaceKind);
  const nodes = informers.of(nodeKind);
  informers.start(lifecycle.stopSignal);
  // Watch each ConfigMap by name, because an agent is not allowed to read the other ConfigMaps of kube-system.
  const configMaps = dnsConfigMapNames.map((name) => {
    const select = { namespace: "kube-system", fieldSelector: `metadata.name=${name}` };
    return new Informer(configMapKind, { ...options, select });
  });
  for (const informer of configMaps) lifecycle.trackTask("custom DNS records", informer.run(lifecycle.stopSignal));
  const { clusterDomain: domain, clusterDns: address, dnsForward: forwards } = config;
  return { domain, address, forwards, namespaces, nodes, configMaps, log: log.with({ area: "dns" }), events };
}

/** The informers from which the proxy's HTTP routes are computed. */
function watchRouteSources(access: NodeAccess, { clock, random, log }: ServerEnv, lifecycle: Lifecycle): RouteSources {
  const options = { client: access.client, clock, random, log };
  const informers = new Informers(options);
  informers.start(lifecycle.stopSignal);
  return { ...options, informers };
}
