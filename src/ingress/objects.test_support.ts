import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Secret } from "../kinds/core/secret.ts";
import type { Service } from "../kinds/core/service.ts";
import type { EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import type { GatewayClass } from "../kinds/gateway/gateway_class.ts";
import type { KubeObject, Observed } from "../kinds/kind.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import type { IngressClass } from "../kinds/networking/ingress_class.ts";
import { matchesHost } from "./certificates.ts";
import { builtInGatewayClass } from "./gateway/gateway_objects.ts";
import type { HttpHost, HttpRoute } from "./http_state.ts";
import type { IngressObjects } from "./ingress_routes.ts";

let objectCount = 0;

/** The object as the API server would return it. Each call gives a later creation time. */
export function stored<T extends KubeObject>(object: T): Observed<T> {
  objectCount++;
  const { metadata } = object;
  const creationTimestamp = new Date(1_700_000_000_000 + objectCount * 1000).toISOString();
  const fullMetadata = {
    uid: `uid-${objectCount}`,
    resourceVersion: `${objectCount}`,
    namespace: "shop",
    creationTimestamp,
    ...metadata,
  };
  // Safe cast: tests supply every field that the code under test reads.
  return { status: {}, ...object, metadata: fullMetadata } as unknown as Observed<T>;
}

export interface PathSpec {
  readonly host?: string;
  readonly path?: string;
  readonly type?: "Exact" | "Prefix" | "ImplementationSpecific";
  /** The backend Service and an optional port: "web", "web:8080" or "web:http". */
  readonly to: string;
}

const backendOf = (to: string) => {
  const [name = "", port = "80"] = to.split(":");
  return { service: { name, port: /^\d+$/.test(port) ? { number: Number(port) } : { name: port } } };
};

export interface TestIngressOptions {
  readonly paths?: readonly PathSpec[];
  readonly defaultBackend?: string;
  readonly className?: string;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly tls?: readonly { readonly hosts?: string[]; readonly secretName: string }[];
}

/** Adds the prefix of ingress-nginx to each key. */
export const nginxAnnotations = (values: Readonly<Record<string, string>>): Record<string, string> =>
  Object.fromEntries(Object.entries(values).map(([key, value]) => [`nginx.ingress.kubernetes.io/${key}`, value]));

export function ingressOf(name: string, options: TestIngressOptions): Observed<Ingress> {
  const { paths = [], defaultBackend, className, annotations, tls } = options;
  return stored<Ingress>({
    metadata: { name, ...(annotations ? { annotations: { ...annotations } } : {}) },
    spec: {
      ...(className ? { ingressClassName: className } : {}),
      ...(defaultBackend ? { defaultBackend: backendOf(defaultBackend) } : {}),
      ...(tls ? { tls: tls.map((entry) => ({ ...entry })) } : {}),
      rules: paths.map(({ host, path = "/", type = "Prefix", to }) => ({
        ...(host ? { host } : {}),
        http: { paths: [{ path, pathType: type, backend: backendOf(to) }] },
      })),
    },
  });
}

/**
 * Builds a fake cluster in which every Service exists, unless its name starts with "no-". Each Service has port 80,
 * named http, and one pod on port 8080.
 */
export function clusterOf(
  ingresses: readonly Observed<Ingress>[],
  extra: { readonly classes?: readonly Observed<IngressClass>[]; readonly secrets?: readonly Observed<Secret>[] } = {},
): IngressObjects {
  const { classes = [], secrets = [] } = extra;
  return {
    ingresses,
    classes,
    service(namespace, name) {
      if (name.startsWith("no-")) return undefined;
      const ports = [{ name: "http", port: 80, targetPort: 8080, protocol: "TCP" }];
      return stored<Service>({ metadata: { namespace, name }, spec: { ports } });
    },
    slices: (namespace, name) => [
      stored<EndpointSlice>({
        metadata: { namespace, name },
        addressType: "IPv4",
        ports: [{ name: "http", port: 8080, protocol: "TCP" }],
        endpoints: [{ addresses: [`pod-of-${name}`], conditions: { ready: true } }],
      }),
    ],
    secret: (namespace, name) =>
      secrets.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name),
  };
}

/** Finds the route for a request, using the same rules as the ingress proxy. */
export function routeFor(hosts: readonly HttpHost[], host: string, path: string): HttpRoute | undefined {
  const matchesWildcard = (name: string, labels: HttpHost["wildcardLabels"]) =>
    name.startsWith("*.") && (labels === "many" ? host.endsWith(name.slice(1)) : matchesHost([name], host));
  const matchedHost =
    hosts.find(({ name }) => name === host) ??
    hosts.find(({ name, wildcardLabels }) => matchesWildcard(name, wildcardLabels)) ??
    hosts.find(({ name }) => name === "");
  return matchedHost?.routes.find(({ path: { type, value, ...extra } }) => {
    if (type === "exact") return path === value;
    if (type === "textPrefix") return path.startsWith(value);
    if (type === "prefix") return value === "/" || path === value || path.startsWith(`${value}/`);
    return new RegExp(`^(?:${value})`, "ignoreCase" in extra ? "i" : "").test(path);
  });
}

/** The name of the Service that gets the request, or a status such as "404" or "308". */
export function responseFor(hosts: readonly HttpHost[], host: string, path: string): string {
  const route = routeFor(hosts, host, path);
  if (route === undefined) return "404";
  for (const filter of route.filters ?? [])
    if (filter.type === "redirect" || filter.type === "nginxRedirect" || filter.type === "answer")
      return `${filter.status}`;
  const address = route.backends[0]?.endpoints[0]?.address;
  return address === undefined ? "503" : address.replace("pod-of-", "");
}

/** A Secret with a self-signed certificate that is valid for 30 days. */
export function certificateSecret(name: string, host: string): Observed<Secret> {
  const directory = mkdtempSync(join(tmpdir(), "wherry-certificate-"));
  try {
    const key = join(directory, "key");
    const certificate = join(directory, "certificate");
    const subject = ["-subj", `/CN=${host}`, "-addext", `subjectAltName=DNS:${host}`];
    const newKey = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
    const days = ["-days", "30"];
    execFileSync("openssl", ["req", "-x509", ...newKey, ...days, "-keyout", key, "-out", certificate, ...subject], {
      stdio: "pipe",
    });
    const data = { "tls.crt": readFileSync(certificate, "base64"), "tls.key": readFileSync(key, "base64") };
    return stored<Secret>({ metadata: { name }, type: "kubernetes.io/tls", data });
  } finally {
    rmSync(directory, { recursive: true });
  }
}

/**
 * Returns the base Gateway API objects for a test: only Wherry's GatewayClass. Each namespace has the label `name:
 * <namespace>`.
 */
export const gatewayDefaults = () => ({
  gatewayClasses: [stored<GatewayClass>(structuredClone(builtInGatewayClass))],
  gateways: [],
  httpRoutes: [],
  grpcRoutes: [],
  grants: [],
  namespaceLabels: (name: string) => ({ name }),
});
