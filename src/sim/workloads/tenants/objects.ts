/**
 * Generates random objects for the isolation tests. These tests have two users: the "owner" runs an application, and
 * the "tenant" tries to interfere with it. The generated objects belong to the tenant, but often refer to the owner's
 * objects. Placeholders such as `{podIp}` are later replaced with the owner's values.
 */
import { wherryClassName } from "../../../ingress/ingress_classes.ts";
import type { SeededRandom } from "../../random.ts";
import { tenantTlsSecret } from "./certificates.ts";
import { oneOf, randomMetadata } from "./metadata.ts";
import { owner, tenantNamespace } from "./names.ts";

/**
 * The names of the tenant's objects. The list is short, so that generated objects often refer to or replace each other.
 * The first name is also the name of the owner's objects.
 */
export const objectNames = [owner.name, "other"] as const;

export const image = "nginx:1";
const hosts = [owner.host, owner.host, owner.gatewayHost, "*.example.com", `www.${owner.host}`, "tenant.example.org"];
const ports = [owner.loadBalancerPort, owner.loadBalancerPort, owner.nodePort, 80, 443];

const maybe = <T extends object>(random: SeededRandom, probability: number, fields: T) =>
  random.chance(probability) ? fields : {};

function randomIngress(random: SeededRandom): object {
  const backend = {
    service: { name: oneOf(random, objectNames), port: { number: oneOf(random, [80, 80, owner.nodePort]) } },
  };
  const host = random.chance(0.1) ? undefined : oneOf(random, hosts);
  const path = oneOf(random, ["/", "/", "/cart", "/new"]);
  const pathType = oneOf(random, ["Prefix", "Prefix", "Exact", "ImplementationSpecific"]);
  return {
    spec: {
      rules: [{ host, ...maybe(random, 0.9, { http: { paths: [{ path, pathType, backend }] } }) }],
      ...maybe(random, 0.2, { defaultBackend: backend }),
      ...maybe(random, 0.4, { tls: [{ hosts: [oneOf(random, hosts)], secretName: oneOf(random, objectNames) }] }),
    },
  };
}

function randomService(random: SeededRandom): object {
  const selector = { app: owner.name };
  const port = { name: "asked", port: oneOf(random, ports), targetPort: 80 };
  const variants = [
    {
      type: "ClusterIP",
      selector,
      ports: [port],
      externalIPs: [oneOf(random, ["{nodeIp}", "{nodeIp}", "{clusterIp}"])],
    },
    { type: "NodePort", selector, ports: [{ ...port, nodePort: owner.nodePort }] },
    { type: "LoadBalancer", selector, ports: [port], ...maybe(random, 0.3, { loadBalancerIP: "{nodeIp}" }) },
    { type: "LoadBalancer", selector, ports: [port] },
    {
      type: "ExternalName",
      externalName: oneOf(random, [
        "{nodeIp}",
        "{nodeIp}",
        "{clusterIp}",
        "{podIp}",
        "{name}.{namespace}.svc.cluster.local",
      ]),
      ports: [{ name: "asked", port: 80, targetPort: oneOf(random, [owner.nodePort, owner.loadBalancerPort, 80]) }],
    },
    { type: "ClusterIP", selector, ports: [{ name: "asked", port: 80 }] },
  ];
  return { spec: oneOf<object>(random, variants) };
}

function randomGateway(random: SeededRandom): object {
  const tls = { certificateRefs: [{ name: owner.name, ...maybe(random, 0.5, { namespace: owner.namespace }) }] };
  const listener = oneOf<object>(random, [
    { protocol: "HTTP", port: oneOf(random, ports) },
    { protocol: "HTTP", port: 80 },
    { protocol: "HTTPS", port: 443, tls },
  ]);
  const hostname = maybe(random, 0.7, { hostname: oneOf(random, hosts) });
  return { spec: { gatewayClassName: wherryClassName, listeners: [{ name: "main", ...listener, ...hostname }] } };
}

function randomHttpRoute(random: SeededRandom): object {
  const reference = () => ({ name: oneOf(random, objectNames), ...maybe(random, 0.3, { namespace: owner.namespace }) });
  const path = { type: oneOf(random, ["PathPrefix", "Exact"]), value: oneOf(random, ["/", "/cart"]) };
  return {
    spec: {
      parentRefs: [reference()],
      ...maybe(random, 0.7, { hostnames: [oneOf(random, hosts)] }),
      rules: [{ matches: [{ path }], backendRefs: [{ ...reference(), port: 80 }] }],
    },
  };
}

function randomClaim(random: SeededRandom): object {
  const dataSource = { kind: "PersistentVolumeClaim", name: owner.name, namespace: owner.namespace };
  return {
    spec: {
      accessModes: ["ReadWriteOnce"],
      resources: { requests: { storage: "1Gi" } },
      ...oneOf<object>(random, [
        { volumeName: "{volume}" },
        { volumeName: "{volume}" },
        { dataSourceRef: dataSource },
        {},
      ]),
    },
  };
}

function randomPodSpec(random: SeededRandom): object {
  const hasClaim = random.chance(0.3);
  const container = {
    name: "main",
    image: oneOf(random, [image, image, image, "a".repeat(300)]),
    volumeMounts: hasClaim ? [{ name: "data", mountPath: "/data" }] : [],
  };
  const volumes = hasClaim ? [{ name: "data", persistentVolumeClaim: { claimName: oneOf(random, objectNames) } }] : [];
  return { containers: [container], volumes, terminationGracePeriodSeconds: 0, hostname: owner.name };
}

/** A pod that would reach the host, which only Pod Security or the mark of a fork prevents. */
export function randomHostPod(random: SeededRandom): object {
  const container = { name: "main", image, ports: [{ containerPort: 80, hostPort: oneOf(random, ports) }] };
  const access = oneOf<object>(random, [
    { hostNetwork: true },
    { containers: [container] },
    { volumes: [{ name: "data", hostPath: { path: "/srv" } }], containers: [{ name: "main", image }] },
  ]);
  return { metadata: {}, spec: { ...randomPodSpec(random), ...access } };
}

function randomWorkload(random: SeededRandom, fields: object): object {
  const template = { metadata: randomMetadata(random, "Pod"), spec: randomPodSpec(random) };
  return { spec: { selector: { matchLabels: { app: owner.name } }, template, ...fields } };
}

function randomNetworkPolicy(random: SeededRandom): object {
  const namespaceSelector = { matchLabels: { "kubernetes.io/metadata.name": owner.namespace } };
  const peers = oneOf<object[]>(random, [[], [{ namespaceSelector }], [{ ipBlock: { cidr: "0.0.0.0/0" } }]]);
  const podSelector = maybe(random, 0.5, { matchLabels: { app: owner.name } });
  return { spec: { podSelector, ingress: [{ from: peers }], egress: [{ to: peers }] } };
}

const htpasswd = { stringData: { auth: "user:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=" } };
const involvedObject = { kind: "PersistentVolumeClaim", namespace: tenantNamespace, name: owner.name, uid: "{uid}" };

/** For each kind: its relative frequency, and a function that generates its fields. */
export const generators: Readonly<Record<string, readonly [weight: number, draw: (random: SeededRandom) => object]>> = {
  Ingress: [14, randomIngress],
  Service: [8, randomService],
  PersistentVolumeClaim: [4, randomClaim],
  Pod: [4, (random) => ({ spec: randomPodSpec(random) })],
  Gateway: [3, randomGateway],
  HTTPRoute: [3, randomHttpRoute],
  NetworkPolicy: [1, randomNetworkPolicy],
  Deployment: [1, (random) => randomWorkload(random, { replicas: random.below(2) })],
  StatefulSet: [1, (random) => randomWorkload(random, { replicas: random.below(2), serviceName: owner.name })],
  DaemonSet: [1, (random) => randomWorkload(random, {})],
  Secret: [1, (random) => oneOf<object>(random, [tenantTlsSecret, htpasswd])],
  ConfigMap: [1, () => ({ data: { key: "{namespace}" } })],
  Event: [1, () => ({ involvedObject, reason: "Failed" })],
};

export function randomObject(random: SeededRandom, kind: string): object {
  return { metadata: randomMetadata(random, kind), ...generators[kind]?.[1](random) };
}
