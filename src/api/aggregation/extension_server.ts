/** Connects to the extension server behind an APIService, and passes the client's identity to it. */
import { abortAfter, type Clock } from "../../env/clock.ts";
import {
  type HttpRelay,
  type ProtocolSwitch,
  type RelayedRequest,
  type RelayedResponse,
  readBodyText,
} from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import type { KeyPair } from "../../env/pki.ts";
import type { Random } from "../../env/random.ts";
import type { APIService } from "../../kinds/apiregistration/api_service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import type { ApiCore, Identity } from "../core.ts";
import { recordAt, stringAt } from "../http/codec/json_value.ts";
import { reverseProxy } from "../http/proxy/reverse_proxy.ts";
import {
  NoServicePortError,
  noEndpointsError,
  ObjectReader,
  serviceEndpoints,
} from "../http/proxy/service_endpoints.ts";

export interface ExtensionOptions {
  readonly core: ApiCore;
  readonly relay: HttpRelay;
  readonly random: Random;
  readonly clock: Clock;
  /** The front-proxy client certificate, which makes extension servers trust the identity headers. */
  readonly credentials: () => Promise<KeyPair>;
}

/** The identity for discovery requests and availability checks. */
const aggregatorIdentity: Identity = { name: "system:kube-aggregator", groups: ["system:masters"] };
const requestTimeoutMs = 5000;
/** The size limit for responses. OpenAPI documents are the largest. */
const maxResponseBytes = 16 << 20;

export interface Availability {
  readonly status: "True" | "False";
  readonly reason: string;
  readonly message: string;
}

/** Forwards a request. Throws StatusError 503 if the server is unreachable. */
export async function proxyToExtension(
  options: ExtensionOptions,
  apiService: Observed<APIService>,
  request: Request,
  identity: Identity,
  clientAddress: string,
): Promise<Response | ProtocolSwitch> {
  const url = new URL(request.url);
  const { origin, tls } = await resolveOriginAndTls(options, apiService).catch((error: unknown) => {
    // If the Service is missing, return 503 instead of 404. A controller would take a 404 to mean that the object it
    // requested was deleted.
    if (!isNotFound(error)) throw error;
    throw new StatusError(503, "ServiceUnavailable", `service unavailable: ${describeError(error)}`);
  });
  return reverseProxy(options.relay, request, {
    url: `${origin}${url.pathname}${url.search}`,
    tls,
    clientAddress,
    identityHeaders: identityHeaders(identity),
  });
}

/**
 * Fetches JSON from the extension server. Throws on a timeout. If the server responds with an error, throws its Status
 * as a StatusError.
 */
export async function fetchExtensionJson(
  options: ExtensionOptions,
  apiService: Observed<APIService>,
  path: string,
): Promise<unknown> {
  return fetchFromExtension(options, apiService, path, async ({ status, body }) => {
    const text = await readBodyText(body, maxResponseBytes);
    if (status === 200) return JSON.parse(text);
    throw parseStatusError(status, text);
  });
}

/** Computes the APIService's Available condition, with Kubernetes' reasons and messages. */
export async function checkExtensionServer(
  options: ExtensionOptions,
  apiService: Observed<APIService>,
): Promise<Availability> {
  const { service, group, version } = apiService.spec;
  if (!service) return { status: "True", reason: "Local", message: "Local APIServices are always available" };
  const serviceDescription = `service/${service.name} in ${JSON.stringify(service.namespace)}`;
  const unavailableCondition = (reason: string, message: string): Availability => ({
    status: "False",
    reason,
    message,
  });
  try {
    await pickEndpoint(options, apiService);
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    if (error.code === 404) return unavailableCondition("ServiceNotFound", `${serviceDescription} is not present`);
    if (error instanceof NoServicePortError)
      return unavailableCondition(
        "ServicePortError",
        `${serviceDescription} is not listening on port ${service.port ?? 443}`,
      );
    return unavailableCondition(
      "MissingEndpoints",
      `endpoints for ${serviceDescription} have no addresses with port name ""`,
    );
  }
  const path = `/apis/${group}/${version}`;
  try {
    return await fetchFromExtension(options, apiService, path, async ({ status, body }, url) => {
      await body?.cancel();
      // Only a 2xx response counts as available.
      if (status >= 200 && status < 300) return { status: "True", reason: "Passed", message: "all checks passed" };
      return unavailableCondition(
        "FailedDiscoveryCheck",
        `failing or missing response from ${url}: bad status from ${url}: ${status}`,
      );
    });
  } catch (error) {
    return unavailableCondition(
      "FailedDiscoveryCheck",
      `failing or missing response from ${path}: ${describeError(error)}`,
    );
  }
}

/**
 * Sends a GET request to the extension server and passes the response to `read`. The timeout also covers `read`,
 * because the server may stall in the middle of the body.
 */
async function fetchFromExtension<T>(
  options: ExtensionOptions,
  apiService: Observed<APIService>,
  path: string,
  read: (response: RelayedResponse, url: string) => Promise<T>,
): Promise<T> {
  const { origin, tls } = await resolveOriginAndTls(options, apiService);
  const url = `${origin}${path}`;
  const timeout = abortAfter(options.clock, requestTimeoutMs);
  try {
    const headers = new Headers({ accept: "application/json" });
    const repeatedHeaders = identityHeaders(aggregatorIdentity);
    const request = { url, method: "GET", headers, repeatedHeaders, body: null, tls, signal: timeout.signal };
    return await read(await options.relay.send(request), url);
  } finally {
    timeout.cancel();
  }
}

async function resolveOriginAndTls(
  options: ExtensionOptions,
  apiService: Observed<APIService>,
): Promise<{ readonly origin: string; readonly tls: NonNullable<RelayedRequest["tls"]> }> {
  const { service, caBundle = "", insecureSkipTLSVerify = false } = apiService.spec;
  const { address, port } = await pickEndpoint(options, apiService);
  const { certificatePem, privateKeyPem } = await options.credentials();
  const tls = {
    certificatePem,
    privateKeyPem,
    serverName: `${service?.name}.${service?.namespace}.svc`,
    ...(caBundle === "" ? {} : { caPem: atob(caBundle) }),
    ...(insecureSkipTLSVerify ? { insecureSkipVerify: true } : {}),
  };
  return { origin: `https://${address.includes(":") ? `[${address}]` : address}:${port}`, tls };
}

async function pickEndpoint({ core, random }: ExtensionOptions, { spec: { service } }: Observed<APIService>) {
  const { namespace = "", name = "", port = 443 } = service ?? {};
  const reader = new ObjectReader(core, namespace);
  const spec = recordAt(await reader.get("", "services", name), "spec");
  if (stringAt(spec, "type") === "ExternalName") return { address: stringAt(spec, "externalName"), port: String(port) };
  const [endpoint] = await serviceEndpoints(reader, name, String(port), random.fraction());
  if (!endpoint) throw noEndpointsError(name);
  return endpoint;
}

/**
 * Builds the X-Remote-* headers that pass the user's identity. Their names match those in the ConfigMap
 * extension-apiserver-authentication.
 */
function identityHeaders({ name, groups, uid, extra = {} }: Identity): Record<string, readonly string[]> {
  const headers: Record<string, readonly string[]> = { "x-remote-user": [name], "x-remote-group": groups };
  if (uid !== undefined && uid !== "") headers["x-remote-uid"] = [uid];
  for (const [key, values] of Object.entries(extra))
    headers[`x-remote-extra-${encodeURIComponent(key.toLowerCase())}`] = values;
  return headers;
}
