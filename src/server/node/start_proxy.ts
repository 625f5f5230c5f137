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
import { withHttpPortStatus } from "../../proxy/http_ports.ts";
import type { DnsOptions } from "../../proxy/observed_dns.ts";
import type { ProxyLink } from "../../proxy/state.ts";
import type { ApiServer } from "../api/api_server.ts";
import type { Lifecycle } from "../lifecycle.ts";
import type { Datastore } from "../members/membership.ts";
import type { Config } from "../process/config.ts";
import { serverPortsOf } from "../process/server_ports.ts";
import type { ServerEnv } from "../server_env.ts";
import { nodeClient } from "./node_client.ts";

/** Services: a process of its own carries them, and outlives this one. */
export function startProxy(
  api: ApiServer,
  pods: Informer<Pod> | undefined,
  apiPort: number,
  link: ProxyLink,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
): ProxyController {
  const { clock, random, log } = env;
  const client = api.clientOf("system:kube-proxy");
  const events = new EventRecorder({ client, clock, log, component: "kube-proxy", host: config.nodeName });
  const informers = new Informers({ client, clock, random, log });
  const gate = startProxyController(
    {
      informers,
      pods,
      isPoliced: pods !== undefined,
      dns: config.disable.includes("dns") ? undefined : followNames(api, events, config, env, lifecycle),
      http: config.disable.includes("ingress")
        ? undefined
        : { ...followRoutes(api, env, lifecycle), clusterDomain: config.clusterDomain },
      httpSettings: config.ingress,
      link: withHttpPortStatus(
        link,
        { client: api.admin, events, clock, log: log.with({ area: "ingress" }), nodeName: config.nodeName },
        lifecycle.ending,
      ),
      clock,
      log: log.with({ area: "proxy" }),
      events,
      serviceCidr: config.serviceCidr,
      clusterCidr: config.clusterCidr,
      nodePortRange: config.nodePortRange,
      nodeName: config.nodeName,
      apiServer: { address: config.nodeIp, port: apiPort },
      serverPorts: serverPortsOf(config, apiPort),
      listeningPorts: env.listeningPorts,
    },
    lifecycle.ending,
  );
  informers.start(lifecycle.ending);
  return gate;
}

/** Of the addresses that Services of type LoadBalancer have, this node answers for some. */
export function announceAddresses(
  api: ApiServer,
  { store, servers }: Datastore,
  config: Config,
  env: ServerEnv,
  lifecycle: Lifecycle,
) {
  const announcing = runAddressAnnouncer(
    {
      client: api.admin,
      link: env.addressLink,
      clock: env.clock,
      random: env.random,
      log: env.log.with({ area: "load-balancer" }),
      nodeName: config.nodeName,
      // A server whose disk is full reaches the cluster through another one, and keeps its addresses.
      askCluster: () =>
        servers.failoverUrl() === undefined
          ? store.range({ key: new Uint8Array([0]), countOnly: true })
          : api.admin.get(namespaceKind, { name: "default" }),
      neighbours: () => servers.others().map((url) => new URL(url).hostname),
    },
    lifecycle.ending,
  );
  lifecycle.run("load balancer addresses", announcing);
  const { listeningPorts, localNetworks, clock, log } = env;
  const machine = { listeningPorts, localNetworks, clock, log, nodeName: config.nodeName, nodeIp: config.nodeIp };
  lifecycle.run("host information", runHostReport({ ...machine, client: nodeClient(api, config) }, lifecycle.ending));
}

/** What has a name in the cluster besides Services: the proxy is its DNS server too. */
function followNames(
  api: ApiServer,
  events: EventRecorder,
  config: Config,
  { clock, random, log }: ServerEnv,
  lifecycle: Lifecycle,
): DnsOptions {
  const options = { client: api.admin, clock, random, log };
  const informers = new Informers(options);
  const namespaces = informers.of(namespaceKind);
  const nodes = informers.of(nodeKind);
  informers.start(lifecycle.ending);
  const select = { fieldSelector: "metadata.namespace=kube-system" };
  const configMaps = new Informer(configMapKind, { ...options, select });
  lifecycle.run("custom DNS records", configMaps.run(lifecycle.ending));
  const { clusterDomain: domain, clusterDns: address, dnsForward: forwards } = config;
  return { domain, address, forwards, namespaces, nodes, configMaps, log: log.with({ area: "dns" }), events };
}

/** What the proxy serves as HTTP. */
function followRoutes(api: ApiServer, { clock, random, log }: ServerEnv, lifecycle: Lifecycle): RouteSources {
  const options = { client: api.admin, clock, random, log };
  const informers = new Informers(options);
  informers.start(lifecycle.ending);
  return { ...options, informers };
}
