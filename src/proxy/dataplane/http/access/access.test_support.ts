/** Test fixture that serves annotated Ingresses with a real ingress proxy in front of local backends. */

import { ingressRoutes } from "../../../../ingress/ingress_routes.ts";
import {
  clusterOf,
  ingressOf,
  nginxAnnotations,
  type PathSpec,
  stored,
} from "../../../../ingress/objects.test_support.ts";
import { withSharedCas } from "../../../../ingress/shared_cas.ts";
import type { ConfigMap } from "../../../../kinds/core/config_map.ts";
import type { Secret } from "../../../../kinds/core/secret.ts";
import type { EndpointSlice } from "../../../../kinds/discovery/endpoint_slice.ts";
import { address, type Endpoint, HttpFixture } from "../ingress_proxy.test_support.ts";

export type StringMap = Readonly<Record<string, string>>;

export const basicAuthHeader = (credentials: string) => ({
  authorization: `Basic ${Buffer.from(credentials).toString("base64")}`,
});

/** Builds an Ingress with ingress-nginx annotations. By default it routes "app.test" to the Service "app". */
export function annotatedIngress(name: string, annotations: StringMap, path: Partial<PathSpec> = {}) {
  return ingressOf(name, {
    annotations: nginxAnnotations(annotations),
    paths: [{ host: "app.test", to: "app", ...path }],
  });
}

/**
 * A test fixture for access control: a real ingress proxy, with the Services, Secrets and ConfigMaps that its Ingresses
 * refer to.
 */
export class AccessFixture extends HttpFixture {
  /** Endpoints by Service name. The Service "app" responds with the request's headers as JSON. */
  readonly services = new Map<string, Endpoint[]>();
  /** Secret data, keyed by "NAMESPACE/NAME", or by "NAME" alone for the namespace "shop". */
  readonly secrets = new Map<string, StringMap>();
  readonly configMaps = new Map<string, StringMap>();

  constructor() {
    super();
    const echo = (request: Request) =>
      Response.json(Object.fromEntries(request.headers), { status: Number(request.headers.get("x-status") ?? 200) });
    this.services.set("app", [this.startBackend(echo)]);
  }

  /** Configures the proxy with the Ingresses. Returns the events reported for them, as "reason: message". */
  async serve(...ingresses: ReturnType<typeof annotatedIngress>[]): Promise<string[]> {
    const secrets = [...this.secrets].map(([reference, plainData]) => {
      const [name = "", namespace = "shop"] = reference.split("/").reverse();
      const data = Object.entries(plainData).map(([key, text]) => [key, Buffer.from(text).toString("base64")]);
      return stored<Secret>({ metadata: { namespace, name }, data: Object.fromEntries(data) });
    });
    const objects = {
      ...clusterOf(ingresses, { secrets }),
      configMap: (_namespace: string, name: string) =>
        stored<ConfigMap>({ metadata: { name }, data: { ...this.configMaps.get(name) } }),
      slices: (_namespace: string, name: string) =>
        (this.services.get(name) ?? []).map(({ port }) =>
          stored<EndpointSlice>({
            metadata: { name },
            addressType: "IPv4",
            ports: [{ name: "http", port, protocol: "TCP" }],
            endpoints: [{ addresses: [address] }],
          }),
        ),
    };
    const { httpHosts, httpsHosts, findings } = ingressRoutes(objects, Date.now());
    const listeners = [httpHosts, httpsHosts].map((hosts, at) => ({ port: 0, address, tls: at === 1, hosts }));
    // Round-trip through JSON, as the control socket does, so that no object keeps its identity.
    await this.ingressProxy.apply(JSON.parse(JSON.stringify(withSharedCas({ listeners, certificates: [] })))).opened;
    [this.port = 0, this.securePort = 0] = this.ingressProxy.boundPorts;
    return findings.map(({ reason, message }) => `${reason}: ${message}`);
  }

  async fetchStatus(headers: StringMap = {}, path = "/", host = "app.test"): Promise<number> {
    const response = await this.request(host, path, { headers });
    await response.arrayBuffer();
    return response.status;
  }

  /** Sends a request and returns the headers that the backend received. */
  async headersAtBackend(headers: StringMap = {}, path = "/"): Promise<StringMap> {
    const response = await this.request("app.test", path, { headers });
    if (response.status !== 200) throw new Error(`status ${response.status}`);
    return (await response.json()) as StringMap;
  }
}
