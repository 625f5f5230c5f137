import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import type { ContainerPort } from "../kinds/core/pod/container.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { Service } from "../kinds/core/service.ts";
import type { Endpoint, EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import type { Live, Observed } from "../kinds/kind.ts";
import { computeHostPorts } from "./host_ports.ts";
import { serviceKeyOf } from "./observed_services.ts";
import {
  dnsAddressesOf,
  hasReadyEndpoint,
  healthCheckOf,
  loopbackListenersOf,
  type RuleOptions,
  restrictedPodProblems,
  serviceListeners,
  wildcardListenersOf,
} from "./rules.ts";
import { parseProxyAnnotations } from "./service_annotations.ts";

const commonMetadata = { uid: "u", resourceVersion: "1", creationTimestamp: "2026-01-01T00:00:00Z" };

function service(name: string, spec: NonNullable<Service["spec"]>, namespace = "default"): Live<Service> {
  const filled = { type: "ClusterIP", clusterIP: "10.43.0.9", ports: [{ port: 80 }], ...spec };
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: { ...commonMetadata, name, namespace },
    spec: filled,
    status: {},
  };
}

function slice(
  serviceName: string,
  endpoints: Endpoint[],
  ports: EndpointSlice["ports"] = [{ port: 8080 }],
): Live<EndpointSlice> {
  return {
    apiVersion: "discovery.k8s.io/v1",
    kind: "EndpointSlice",
    metadata: {
      ...commonMetadata,
      name: `${serviceName}-x`,
      namespace: "default",
      labels: { "kubernetes.io/service-name": serviceName },
    },
    addressType: "IPv4",
    endpoints,
    ports,
  };
}

const endpoint = (address: string, conditions: Endpoint["conditions"] = {}): Endpoint => ({
  addresses: [address],
  conditions,
});
const terminating = { ready: false, serving: true, terminating: true };

/** Returns the listeners of all Services, sorted by key. */
function proxyListeners(
  services: readonly Observed<Service>[],
  slices: readonly Observed<EndpointSlice>[],
  options: RuleOptions = {},
) {
  const slicesOf = ({ metadata }: Observed<Service>) =>
    slices.filter((one) => serviceKeyOf(one)?.includes(`${metadata.namespace}/${metadata.name}`));
  return services
    .flatMap((one) => serviceListeners(one, slicesOf(one), options))
    .sort((a, b) => (a.key < b.key ? -1 : 1));
}

describe("serviceListeners", () => {
  test("the DNS Service has no listener unless it selects pods", () => {
    const options = { dnsAddress: "10.43.0.9", nodeName: "a" };
    const builtinDns = service("kube-dns", {}, "kube-system");
    const dnsWithSelector = service("kube-dns", { selector: { app: "coredns" } }, "kube-system");
    expect(proxyListeners([builtinDns], [], options)).toEqual([]);
    expect(proxyListeners([dnsWithSelector], [], options)).toHaveLength(1);
    const nodes = ["a", "b"].map((nodeName, n) => ({ ...endpoint(`10.42.${n}.1`), nodeName }));
    const dnsSlice = slice("kube-dns", nodes);
    expect(
      dnsAddressesOf([{ ...dnsSlice, metadata: { ...dnsSlice.metadata, namespace: "kube-system" } }], "a"),
    ).toEqual(["10.42.0.1"]);
    expect(dnsAddressesOf([dnsSlice], "a")).toEqual([]);
  });

  test("a named port is forwarded to the EndpointSlice port of the same name", () => {
    const ports = [
      { name: "http", port: 80, protocol: "TCP" },
      { name: "dns", port: 53, protocol: "UDP" },
    ];
    const slices = [
      slice(
        "web",
        [endpoint("10.42.0.5")],
        [
          { name: "dns", port: 5353, protocol: "UDP" },
          { name: "http", port: 8080, protocol: "TCP" },
        ],
      ),
    ];
    expect(proxyListeners([service("web", { ports })], slices)).toEqual([
      {
        key: "default/web:dns/UDP",
        protocol: "UDP",
        frontend: { type: "clusterIP", address: "10.43.0.9", port: 53 },
        endpoints: [{ address: "10.42.0.5", port: 5353 }],
      },
      {
        key: "default/web:http/TCP",
        protocol: "TCP",
        frontend: { type: "clusterIP", address: "10.43.0.9", port: 80 },
        endpoints: [{ address: "10.42.0.5", port: 8080 }],
      },
    ]);
  });

  test("a named target port can have a different number on each pod", () => {
    const slices = [
      slice("web", [endpoint("10.42.0.5")], [{ port: 1 }]),
      slice("web", [endpoint("10.42.0.6")], [{ port: 2 }]),
    ];
    expect(proxyListeners([service("web", {})], slices)[0]?.endpoints).toEqual([
      { address: "10.42.0.5", port: 1 },
      { address: "10.42.0.6", port: 2 },
    ]);
  });

  test("only ready endpoints are used; an absent condition means ready", () => {
    const slices = [
      slice("web", [
        endpoint("10.42.0.5", { ready: false }),
        endpoint("10.42.0.6"),
        endpoint("10.42.0.7", { ready: true }),
        endpoint("10.42.0.8", terminating),
      ]),
    ];
    const addresses = proxyListeners([service("web", {})], slices)[0]?.endpoints.map(({ address }) => address);
    expect(addresses).toEqual(["10.42.0.6", "10.42.0.7"]);
  });

  test("terminating endpoints that still serve are used if no endpoint is ready", () => {
    const slices = [
      slice("web", [
        endpoint("10.42.0.5", terminating),
        endpoint("10.42.0.6", { ready: false, serving: false, terminating: true }),
        endpoint("10.42.0.7", { ready: false }),
      ]),
    ];
    expect(proxyListeners([service("web", {})], slices)[0]?.endpoints).toEqual([{ address: "10.42.0.5", port: 8080 }]);
  });

  test("an endpoint that is in several slices is used once", () => {
    const slices = [
      slice("web", [endpoint("10.42.0.5", terminating)]),
      slice("web", [endpoint("10.42.0.5")]),
      slice("web", [endpoint("10.42.0.5", terminating), endpoint("10.42.0.6", terminating)]),
    ];
    expect(proxyListeners([service("web", {})], slices)[0]?.endpoints).toEqual([{ address: "10.42.0.5", port: 8080 }]);
  });

  test("a slice that is labelled as headless is ignored", () => {
    const plain = slice("web", [endpoint("10.42.0.5")]);
    const labels = { ...plain.metadata.labels, "service.kubernetes.io/headless": "" };
    const labelled = { ...plain, metadata: { ...plain.metadata, labels } };
    expect(proxyListeners([service("web", {})], [labelled])[0]?.endpoints).toEqual([]);
  });

  test("unsupported Services and Services of another proxy have no listener", () => {
    const other = service("other", {});
    other.metadata.labels = { "service.kubernetes.io/service-proxy-name": "mine" };
    const services = [
      service("headless", { clusterIP: "None", clusterIPs: ["None"] }),
      service("external", { type: "ExternalName", externalName: "example.org" }),
      service("six", { clusterIP: "fd00::1", clusterIPs: ["fd00::1"] }),
      service("sctp", { ports: [{ port: 80, protocol: "SCTP" }] }),
      service("none", { clusterIP: "" }),
      other,
    ];
    expect(proxyListeners(services, [])).toEqual([]);
  });

  test("NodePort and LoadBalancer Services have a listener for the node port too", () => {
    for (const type of ["NodePort", "LoadBalancer"]) {
      const found = proxyListeners(
        [service("web", { type, ports: [{ port: 80, nodePort: 30080 }] })],
        [slice("web", [endpoint("10.42.0.5")])],
      );
      expect(found.map(({ key, frontend }) => [key, frontend])).toEqual([
        ["default/web:/TCP", { type: "clusterIP", address: "10.43.0.9", port: 80 }],
        ["default/web:/TCP/node", { type: "nodePort", port: 30080 }],
      ]);
      expect(found[1]?.endpoints).toEqual([{ address: "10.42.0.5", port: 8080 }]);
    }
    const plain = service("web", { type: "ClusterIP", ports: [{ port: 80, nodePort: 30080 }] });
    expect(proxyListeners([plain], [])).toHaveLength(1);
  });

  test("traffic policy Local uses the endpoints of this node only", () => {
    const spec = { type: "NodePort", externalTrafficPolicy: "Local", ports: [{ port: 80, nodePort: 30080 }] };
    const slices = [
      slice("web", [
        { ...endpoint("10.42.0.5"), nodeName: "a" },
        { ...endpoint("10.42.1.5"), nodeName: "b" },
      ]),
    ];
    const [cluster, node] = proxyListeners([service("web", spec)], slices, { nodeName: "b" });
    expect(cluster?.endpoints).toHaveLength(2);
    expect(node?.endpoints).toEqual([{ address: "10.42.1.5", port: 8080 }]);
    const internal = service("web", { internalTrafficPolicy: "Local" });
    expect(proxyListeners([internal], slices, { nodeName: "c" })[0]?.endpoints).toEqual([]);
  });

  test("externalTrafficPolicy Local limits external clients to local endpoints, but does not limit in-cluster clients", () => {
    const spec = {
      type: "LoadBalancer",
      externalTrafficPolicy: "Local",
      healthCheckNodePort: 32000,
      ports: [{ port: 80, nodePort: 30080 }],
    };
    const slices = [slice("web", [{ ...endpoint("10.42.0.5"), nodeName: "a" }])];
    const listenerOn = (nodeName: string) => proxyListeners([service("web", spec)], slices, { nodeName })[1];
    // A listener's `inside` field lists the endpoints for in-cluster clients. `isSilent` means that packets are dropped
    // instead of rejected.
    const inside = [{ address: "10.42.0.5", port: 8080 }];
    expect(listenerOn("a")).toMatchObject({ exposure: "local", endpoints: inside, inside });
    expect(listenerOn("a")).not.toHaveProperty("isSilent");
    expect(listenerOn("b")).toMatchObject({ exposure: "local", endpoints: [], inside, isSilent: true });
    const health = (nodeName: string) => healthCheckOf(service("web", spec), slices, { nodeName });
    expect(health("a")).toEqual({ port: 32000, namespace: "default", name: "web", localEndpoints: 1 });
    expect(health("b")?.localEndpoints).toBe(0);
    expect(healthCheckOf(service("web", { ...spec, externalTrafficPolicy: "Cluster" }), slices, {})).toBeUndefined();
  });

  test("loadBalancerSourceRanges applies to load balancer IPs but not to external IPs", () => {
    const loadBalancer = service("web", {
      type: "LoadBalancer",
      externalIPs: ["198.51.100.7", "2001:db8::7"],
      loadBalancerSourceRanges: [" 192.0.2.0/24", "2001:db8::/64"],
    });
    loadBalancer.status = {
      loadBalancer: {
        ingress: [{ ip: "198.51.100.8", ipMode: "VIP" }, { ip: "198.51.100.9", ipMode: "Proxy" }, { hostname: "x" }],
      },
    };
    const found = proxyListeners([loadBalancer], [slice("web", [endpoint("10.42.0.5")])]);
    expect(found.map(({ key, sources }) => [key, sources])).toEqual([
      ["default/web:/TCP", undefined],
      ["default/web:/TCP/at/198.51.100.7", undefined],
      ["default/web:/TCP/at/198.51.100.8", ["192.0.2.0/24"]],
    ]);
    expect(found[1]).toMatchObject({ exposure: "outside", frontend: { address: "198.51.100.7", port: 80 } });
  });

  test("an external IP cannot intercept traffic to a port on which the Wherry servers listen", () => {
    const options = { apiServer: { address: "192.0.2.7", port: 6443 }, serverPorts: [6443] };
    const interceptingService = service("web", {
      externalIPs: ["192.0.2.7", "192.0.2.8"],
      ports: [{ port: 6443 }, { name: "b", port: 80 }],
    });
    const keys = proxyListeners([interceptingService], [], options).map(({ key }) => key.slice("default/web:".length));
    expect(keys).toEqual(["/TCP", "b/TCP", "b/TCP/at/192.0.2.7", "b/TCP/at/192.0.2.8"]);
  });

  test("a node port that a Gateway also uses is forwarded only if the Service's namespace had the port first", () => {
    const web = service("web", { type: "NodePort", ports: [{ port: 80, nodePort: 30080 }] });
    const isForwarded = (...reservations: string[]) =>
      proxyListeners([web], [], { reservedPorts: new Set(reservations) }).some(({ key }) => key.endsWith("/node"));
    // The reservation "http:PORT" gives a port to Ingresses and Gateways. "http:PORT@NAMESPACE" is an exception for a
    // namespace that was already using the port.
    expect(isForwarded("http:30080/TCP", "http:30080/TCP@other")).toBe(false);
    expect(isForwarded("http:30080/TCP", "http:30080/TCP@default")).toBe(true);
  });

  test("an agent forwards only the external ports that the leader granted to the Service", () => {
    const web = service("web", {
      type: "LoadBalancer",
      externalIPs: ["192.0.2.8"],
      ports: [{ port: 6443 }, { name: "b", port: 80 }],
    });
    // The leader lists the granted ports in the message of the Service's PortsHeld condition.
    const forwardedFrontends = (message?: string) => {
      const conditions =
        message === undefined
          ? []
          : [{ type: "PortsHeld", status: "True", reason: "Held", message, lastTransitionTime: "" }];
      web.status = { conditions, loadBalancer: { ingress: [{ ip: "192.0.2.9" }] } };
      return proxyListeners([web], [], { reservedPorts: new Set(["6443/TCP"]) }).flatMap(({ key, frontend }) =>
        key.includes("/at/") && frontend.type === "clusterIP" ? `${frontend.address}:${frontend.port}` : [],
      );
    };
    expect(forwardedFrontends()).toEqual(["192.0.2.9:6443", "192.0.2.9:80"]);
    expect(forwardedFrontends("80/TCP")).toEqual(["192.0.2.9:80"]);
    expect(forwardedFrontends("192.0.2.8:6443/TCP, 192.0.2.8:80/TCP")).toEqual(["192.0.2.8:80"]);
  });

  test("prefers node hints to zone hints, and ignores incomplete hints", () => {
    const hinted = (address: string, zone?: string, node?: string): Endpoint => ({
      ...endpoint(address),
      hints: { ...(zone && { forZones: [{ name: zone }] }), ...(node && { forNodes: [{ name: node }] }) },
    });
    const selectedLastOctets = (endpoints: Endpoint[], topology = { nodeName: "a", zone: "north" }) =>
      proxyListeners([service("web", {})], [slice("web", endpoints)], topology)[0]?.endpoints.map(({ address }) =>
        Number(address.split(".")[3]),
      );
    const all = [
      hinted("10.42.0.1", "north", "a"),
      hinted("10.42.0.2", "north", "b"),
      hinted("10.42.0.3", "south", "c"),
    ];
    expect(selectedLastOctets(all)).toEqual([1]);
    expect(selectedLastOctets(all, { nodeName: "d", zone: "north" })).toEqual([1, 2]);
    expect(selectedLastOctets(all, { nodeName: "d", zone: "west" })).toEqual([1, 2, 3]);
    expect(selectedLastOctets([...all.slice(1), endpoint("10.42.0.4")])).toEqual([2, 3, 4]);
  });

  test("proxy annotations apply to a Service's TCP ports, and an invalid value is reported", () => {
    const annotated = service("web", {
      ports: [
        { name: "t", port: 80 },
        { name: "u", port: 80, protocol: "UDP" },
      ],
    });
    annotated.metadata.annotations = { "wherry.io/balance": "least-connections", "wherry.io/max-connections": "none" };
    expect(proxyListeners([annotated], []).map(({ relay }) => relay)).toEqual([
      { balance: "leastConnections" },
      undefined,
    ]);
    expect(parseProxyAnnotations(annotated).problems).toEqual([
      'annotation wherry.io/max-connections is ignored: its value is "none", expected an integer of at least "1"',
    ]);
  });

  test.each(["wherry.io/balance", "wherry.io/proxy-protocol"])(
    "%s rejects Object.prototype property names as values",
    (name) => {
      const annotated = service("web", {});
      for (const value of ["constructor", "toString", "__proto__"]) {
        annotated.metadata.annotations = { [name]: value };
        expect(parseProxyAnnotations(annotated)).toEqual({ problems: [expect.stringContaining(`is "${value}"`)] });
      }
    },
  );

  test("the userspace proxy skips pods that a NetworkPolicy restricts, and reports this as a problem", () => {
    const annotated = service("web", {});
    const slices = [slice("web", [endpoint("10.42.0.2"), endpoint("10.42.0.3")])];
    const options = { isRestricted: (address: string) => address === "10.42.0.2" };
    const usedAddresses = () =>
      proxyListeners([annotated], slices, options)[0]?.endpoints.map(({ address }) => address);
    expect(usedAddresses()).toEqual(["10.42.0.2", "10.42.0.3"]);
    expect(restrictedPodProblems(annotated, slices, options)).toEqual([]);
    // This annotation moves the Service from in-kernel forwarding to the userspace proxy.
    annotated.metadata.annotations = { "wherry.io/balance": "least-connections" };
    expect(usedAddresses()).toEqual(["10.42.0.3"]);
    expect(restrictedPodProblems(annotated, slices, options)).toEqual([
      expect.stringContaining("pod 10.42.0.2 gets no traffic"),
    ]);
  });

  test("session affinity has Kubernetes' default of three hours", () => {
    expect(proxyListeners([service("web", { sessionAffinity: "ClientIP" })], [])[0]?.affinitySeconds).toBe(10_800);
    const short = { sessionAffinity: "ClientIP", sessionAffinityConfig: { clientIP: { timeoutSeconds: 60 } } };
    expect(proxyListeners([service("web", short)], [])[0]?.affinitySeconds).toBe(60);
    expect(proxyListeners([service("web", {})], [])[0]).not.toHaveProperty("affinitySeconds");
  });

  test("the kubernetes Service is forwarded to the local API server until it has an EndpointSlice", () => {
    const kubernetes = service("kubernetes", { clusterIP: "10.43.0.1", ports: [{ name: "https", port: 443 }] });
    const apiServer = { address: "192.0.2.7", port: 6443 };
    expect(proxyListeners([kubernetes], [], { apiServer })[0]?.endpoints).toEqual([apiServer]);
    const slices = [slice("kubernetes", [endpoint("192.0.2.8")], [{ name: "https", port: 7443 }])];
    expect(proxyListeners([kubernetes], slices, { apiServer })[0]?.endpoints).toEqual([
      { address: "192.0.2.8", port: 7443 },
    ]);
    expect(
      proxyListeners([service("kubernetes", { ports: [{ port: 443 }] }, "other")], [], { apiServer })[0]?.endpoints,
    ).toEqual([]);
  });

  test("produces the same unique listeners and endpoints for any input order", () => {
    const names = fc.constantFrom("a", "b", "c");
    const conditions = fc.record(
      { ready: fc.boolean(), serving: fc.boolean(), terminating: fc.boolean() },
      { requiredKeys: [] },
    );
    const arbitraryEndpoint = fc.record({ n: fc.integer({ min: 1, max: 6 }), conditions });
    const arbitrarySlice = fc.record({
      serviceName: names,
      endpoints: fc.array(arbitraryEndpoint, { maxLength: 5 }),
      port: fc.integer({ min: 1, max: 2 }),
    });
    fc.assert(
      fc.property(fc.uniqueArray(names), fc.array(arbitrarySlice, { maxLength: 6 }), (services, slices) => {
        const all = services.map((name) => service(name, { type: "NodePort", ports: [{ port: 80, nodePort: 30000 }] }));
        const endpointSlices = slices.map(({ serviceName, endpoints, port }) =>
          slice(
            serviceName,
            endpoints.map(({ n, conditions: c }) => endpoint(`10.42.0.${n}`, c)),
            [{ port }],
          ),
        );
        const found = proxyListeners(all, endpointSlices);
        expect(proxyListeners([...all].reverse(), [...endpointSlices].reverse())).toEqual(found);
        expect(new Set(found.map(({ key }) => key)).size).toBe(found.length);
        expect(found).toHaveLength(services.length * 2);
        for (const { key, endpoints } of found) {
          expect(new Set(endpoints.map(({ address, port }) => `${address}:${port}`)).size).toBe(endpoints.length);
          const name = key.slice("default/".length, key.indexOf(":"));
          for (const { address } of endpoints)
            expect(
              endpointSlices.some(
                (s) =>
                  s.metadata.labels?.["kubernetes.io/service-name"] === name &&
                  s.endpoints.some((e) => e.addresses.includes(address)),
              ),
            ).toBe(true);
        }
      }),
      { numRuns: 200 },
    );
  });
});

test("forwards a running pod's host ports unless they conflict with a server port or Service IP", () => {
  type PodOptions = { ports: ContainerPort[]; status?: Pod["status"]; hostNetwork?: boolean };
  const pod = (name: string, { ports, status, hostNetwork = false }: PodOptions): Live<Pod> => ({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { ...commonMetadata, namespace: "default", name },
    spec: { containers: [{ name: "main", image: "x", ports }], hostNetwork },
    status: { phase: "Running", podIP: "10.42.0.5", ...status },
  });
  const web = { containerPort: 8080, hostPort: 80 };
  const endpoints = [{ address: "10.42.0.5", port: 8080 }];
  const pods = [
    pod("web", { ports: [web, { ...web, hostIP: "127.0.0.1", protocol: "UDP" }, { containerPort: 9 }] }),
    pod("new", { ports: [web], status: { podIP: "" } }),
    pod("failed", { ports: [web], status: { phase: "Failed" } }),
    pod("host", { ports: [web], hostNetwork: true }),
    pod("on-service-ip", { ports: [{ ...web, hostIP: "10.43.0.9" }] }),
    pod("on-server-port", { ports: [{ ...web, hostPort: 6443 }] }),
  ];
  const listenersFor = (...reservations: string[]) =>
    computeHostPorts([pod("web", { ports: [web] })], {
      serviceCidr: "10.43.0.0/16",
      reservedPorts: new Set(reservations),
    }).listeners;
  expect(listenersFor("http:80/TCP")).toHaveLength(0);
  expect(listenersFor("http:80/TCP", "http:80/TCP@default")).toHaveLength(1);
  const { listeners, rejected } = computeHostPorts(pods, { serviceCidr: "10.43.0.0/16", serverPorts: [6443] });
  expect({
    listeners,
    rejected: rejected.map(({ pod, port, reason }) => `${pod.metadata.name} ${port}: ${reason}`),
  }).toEqual({
    listeners: [
      {
        key: "default/web:.80/TCP/host",
        protocol: "TCP",
        frontend: { type: "nodePort", port: 80 },
        exposure: "host",
        endpoints,
      },
      {
        key: "default/web:127.0.0.1.80/UDP/host",
        protocol: "UDP",
        frontend: { type: "clusterIP", address: "127.0.0.1", port: 80 },
        exposure: "host",
        endpoints,
      },
    ],
    rejected: [
      "on-service-ip 80/TCP: the address belongs to a Service",
      "on-server-port 6443/TCP: the Wherry server listens on that port",
    ],
  });
});

test("a host port is rejected if a host process listens on it, but a wildcard host port can coexist with a loopback listener", () => {
  const outcomeFor = (address: string, hostIP = "", protocol = "TCP") => {
    const ports = [{ containerPort: 22, hostPort: 22, hostIP, protocol }];
    const pod: Live<Pod> = {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { ...commonMetadata, namespace: "default", name: "git" },
      spec: { containers: [{ name: "main", image: "x", ports }] },
      status: { phase: "Running", podIP: "10.42.0.5" },
    };
    const listeningPorts = [{ protocol: "TCP", address, port: 22 }] as const;
    // `exemptPorts` lists the host processes' sockets whose traffic is not forwarded to the pod, although the pod's
    // host port has the same number.
    const { listeners, rejected, exemptPorts } = computeHostPorts([pod], {
      serviceCidr: "10.43.0.0/16",
      listeningPorts,
    });
    expect(listeners).toHaveLength(1 - rejected.length);
    return [...rejected.map(({ reason }) => reason), ...exemptPorts.map((socket) => `exempt: ${socket.address}`)];
  };
  const conflict = ["a process on the host listens on that port"];
  expect(outcomeFor("0.0.0.0")).toEqual(conflict);
  expect(outcomeFor("0.0.0.0", "192.0.2.7")).toEqual(conflict);
  expect(outcomeFor("192.0.2.7")).toEqual(conflict);
  expect(outcomeFor("192.0.2.8", "192.0.2.7")).toEqual([]);
  expect(outcomeFor("0.0.0.0", "", "UDP")).toEqual([]);
  expect(outcomeFor("127.0.0.53")).toEqual(["exempt: 127.0.0.53"]);
  expect(outcomeFor("127.0.0.53", "192.0.2.7")).toEqual([]);
  expect(outcomeFor("127.0.0.1", "127.0.0.1")).toEqual(conflict);
});

test("hasReadyEndpoint requires an endpoint that is ready and not terminating", () => {
  expect(hasReadyEndpoint([slice("web", [endpoint("10.42.0.5")])], "10.42.0.5")).toBe(true);
  expect(hasReadyEndpoint([slice("web", [endpoint("10.42.0.5")])], "10.42.0.6")).toBe(false);
  expect(hasReadyEndpoint([slice("web", [endpoint("10.42.0.5", { ready: false })])], "10.42.0.5")).toBe(false);
  // With publishNotReadyAddresses, an endpoint stays ready, so only `terminating` shows that it is going away.
  expect(
    hasReadyEndpoint([slice("web", [endpoint("10.42.0.5", { ready: true, terminating: true })])], "10.42.0.5"),
  ).toBe(false);
  const ownEndpoint = { ...endpoint("192.0.2.7"), targetRef: { kind: "Pod", uid: "mine" } };
  const otherPodEndpoint = { ...endpoint("192.0.2.7"), targetRef: { kind: "Pod", uid: "theirs" } };
  expect(hasReadyEndpoint([slice("web", [otherPodEndpoint])], "192.0.2.7", "mine")).toBe(false);
  expect(hasReadyEndpoint([slice("web", [otherPodEndpoint, ownEndpoint])], "192.0.2.7", "mine")).toBe(true);
});

describe("a local port", () => {
  const options = { nodeName: "a", nodeIp: "192.0.2.1" };
  const listenersOf = (annotations: Record<string, string> = {}, extraOptions: RuleOptions = {}) => {
    const ports = [
      { name: "db", port: 5432, nodePort: 30001 },
      { name: "web", port: 80 },
    ];
    const plain = service("web", { type: "LoadBalancer", ports, externalIPs: ["198.51.100.1"] });
    const marks = { "wherry.io/all-addresses": "true", "wherry.io/local-ports": "5432/TCP", ...annotations };
    const loadBalancer = {
      ...plain,
      metadata: { ...plain.metadata, annotations: marks },
      status: { loadBalancer: { ingress: [{ ip: "192.0.2.1" }, { ip: "192.0.2.2" }] } },
    };
    const slices = [slice("web", [endpoint("10.42.1.5")], ports)];
    const allOptions = { ...options, ...extraOptions };
    const regular = serviceListeners(loadBalancer, slices, allOptions);
    const loopback = loopbackListenersOf(loadBalancer, regular, allOptions);
    return { loopback, all: [...regular, ...wildcardListenersOf(loadBalancer, regular, allOptions), ...loopback] };
  };

  test("is served only at the cluster IP and at 127.0.0.1, and the Service's other ports stay public", () => {
    const { all } = listenersOf();
    expect(all.filter(({ key }) => key.includes(":db/")).map(({ frontend }) => frontend)).toEqual([
      { type: "clusterIP", address: "10.43.0.9", port: 5432 },
      { type: "clusterIP", address: "127.0.0.1", port: 5432 },
    ]);
    expect(all.map(({ frontend }) => frontend)).toContainEqual({ type: "nodePort", port: 80 });
  });

  test("is not served while its database is replaced, or if it is the server's own", () => {
    expect(listenersOf({ "wherry.io/closed": "db" }).loopback).toEqual([]);
    expect(listenersOf({}, { serverPorts: [5432] }).loopback).toEqual([]);
  });

  test.each([
    ["127.0.0.1", 0],
    ["0.0.0.0", 0],
    ["127.0.0.53", 1],
  ])("with a host process at %s, two Services get %d listeners", (address, count) => {
    const { listeners } = computeHostPorts([], {
      serviceCidr: "10.43.0.0/16",
      listeningPorts: [{ protocol: "TCP", address, port: 5432 }],
      wildcardListeners: [...listenersOf().loopback, ...listenersOf().loopback],
    });
    expect(listeners).toHaveLength(count);
  });
});

describe("a LoadBalancer Service that is exposed on all of the node's addresses", () => {
  const options = { nodeName: "a", nodeIp: "192.0.2.1" };
  const listenersOf = (ip: string, nodeNames: readonly string[], specOverrides: NonNullable<Service["spec"]> = {}) => {
    const plain = service("web", { type: "LoadBalancer", ...specOverrides });
    const metadata = { ...plain.metadata, annotations: { "wherry.io/all-addresses": "true" } };
    const loadBalancer = { ...plain, metadata, status: { loadBalancer: { ingress: [{ ip }] } } };
    const endpoints = nodeNames.map((nodeName, at) => ({ ...endpoint(`10.42.${at}.5`), nodeName }));
    return wildcardListenersOf(
      loadBalancer,
      proxyListeners([loadBalancer], [slice("web", endpoints)], options),
      options,
    );
  };

  test("preserves the client's address if all pods are on this node", () => {
    // The exposure "host" preserves the source IP, and "outside" masquerades it.
    expect(listenersOf("192.0.2.1", ["a"])).toMatchObject([
      { frontend: { type: "nodePort", port: 80 }, exposure: "host" },
    ]);
    expect(listenersOf("192.0.2.1", ["a", "b"])).toMatchObject([{ exposure: "outside" }]);
  });

  test("gets a wildcard listener only if it has this node's IP, at least one endpoint and no source ranges", () => {
    expect(listenersOf("192.0.2.2", ["a"])).toEqual([]);
    expect(listenersOf("192.0.2.1", [])).toEqual([]);
    expect(listenersOf("192.0.2.1", ["a"], { loadBalancerSourceRanges: ["192.0.2.0/24"] })).toEqual([]);
  });

  test("behind NAT, answers at the node's IP with the same source ranges", () => {
    const frontendsOf = (externalIps: string[], spec: object = {}) => {
      const options = { nodeName: "a", nodeIp: "192.0.2.1", externalIps };
      const loadBalancer = {
        ...service("web", { type: "LoadBalancer", ...spec }),
        status: { loadBalancer: { ingress: [{ ip: "203.0.113.7" }] } },
      };
      const listeners = proxyListeners([loadBalancer], [slice("web", [endpoint("10.42.0.5")])], options);
      return listeners.filter(({ key }) => key.endsWith("/at/192.0.2.1"));
    };
    expect(frontendsOf(["203.0.113.8"])).toEqual([]);
    expect(frontendsOf(["203.0.113.7"], { loadBalancerSourceRanges: ["198.51.100.0/24"] })).toMatchObject([
      { frontend: { address: "192.0.2.1", port: 80 }, sources: ["198.51.100.0/24"] },
    ]);
  });

  test("does not intercept the addresses of host processes", () => {
    const withHostProcessAt = (address: string) =>
      computeHostPorts([], {
        serviceCidr: "10.43.0.0/16",
        wildcardListeners: listenersOf("192.0.2.1", ["a"]),
        listeningPorts: [{ protocol: "TCP", address, port: 80 }],
      });
    expect(withHostProcessAt("127.0.0.53")).toMatchObject({
      listeners: [{}],
      exemptPorts: [{ address: "127.0.0.53" }],
    });
    expect(withHostProcessAt("0.0.0.0").listeners).toEqual([]);
  });
});
