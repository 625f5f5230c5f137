/** The annotations about the connection to the backend: protocol, TLS, limits and retries. */
import { Buffer } from "node:buffer";
import type { HttpBackend, HttpRoute } from "../http_state.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import type { RuleVariables } from "./templates.ts";
import { optionalProperty, parseSizeBytes, parseTimeMs, parseWholeNumber, patternParser } from "./values.ts";

export interface UpstreamSettings {
  readonly limits: Pick<HttpRoute, "maxBodyBytes" | "readTimeoutMs" | "sendTimeoutMs" | "connectTimeoutMs" | "retries">;
  /** The protocol to the backend. "auto" means the same scheme as the client's request. */
  readonly protocol: HttpBackend["protocol"] | "auto";
  readonly tls: { readonly name: string | undefined; readonly sendsSni: boolean; readonly ca: string | undefined };
}

const protocols = new Map<string, UpstreamSettings["protocol"]>([
  ["HTTP", "http"],
  ["AUTO_HTTP", "auto"],
  ["HTTPS", "https"],
  ["GRPC", "h2c"],
  ["GRPCS", "h2"],
]);
const parseTimeout = (text: string) => parseTimeMs(text) || undefined;

export function upstreamSettings(annotations: Annotations, context: AnnotationContext): UpstreamSettings {
  return {
    limits: {
      ...optionalProperty("maxBodyBytes", annotations.read("proxy-body-size", parseSizeBytes) || undefined),
      ...optionalProperty("readTimeoutMs", annotations.read("proxy-read-timeout", parseTimeout)),
      ...optionalProperty("sendTimeoutMs", annotations.read("proxy-send-timeout", parseTimeout)),
      ...optionalProperty("connectTimeoutMs", annotations.read("proxy-connect-timeout", parseTimeout)),
      ...optionalProperty("retries", retriesOf(annotations)),
    },
    protocol: annotations.read("backend-protocol", (text) => protocols.get(text.toUpperCase())) ?? "http",
    tls: {
      name: annotations.read("proxy-ssl-name", patternParser(/^[\w.-]+$/)),
      sendsSni: annotations.read("proxy-ssl-server-name", patternParser(/^(?:on|off)$/)) === "on",
      ca: trustedCa(annotations, context),
    },
  };
}

export function backendProtocolAndTls(
  { protocol, tls: { name, sendsSni, ca } }: UpstreamSettings,
  rule: RuleVariables,
  isClientHttps: boolean,
): Pick<HttpBackend, "protocol" | "tls"> {
  const tlsName = name ?? `${rule.service_name}.${rule.namespace}.svc`;
  const tls = { ...(sendsSni && { serverName: tlsName }), ...(ca !== undefined && { verify: { name: tlsName, ca } }) };
  return {
    protocol: protocol !== "auto" ? protocol : isClientHttps ? "https" : "http",
    ...(sendsSni || ca !== undefined ? { tls } : {}),
  };
}

/** Reads the proxy-next-upstream annotations. As in nginx, 0 means no limit for both the tries and the timeout. */
function retriesOf(annotations: Annotations): HttpRoute["retries"] {
  const text = annotations.take("proxy-next-upstream") ?? "error timeout";
  const conditions = new Set(text.split(/\s+/));
  const isDefault = conditions.size === 2 && conditions.has("error") && conditions.has("timeout");
  if (!isDefault && !conditions.has("off"))
    annotations.ignore("proxy-next-upstream", `${JSON.stringify(text)}: only "error timeout" and "off" are supported`);
  const tries = annotations.read("proxy-next-upstream-tries", parseWholeNumber) || undefined;
  const retries = {
    ...optionalProperty("maxAttempts", conditions.has("off") ? 1 : tries),
    ...optionalProperty("timeoutMs", annotations.read("proxy-next-upstream-timeout", parseTimeMs) || undefined),
  };
  return Object.keys(retries).length === 0 ? undefined : retries;
}

/** The CA that the backend's certificate is verified against. Undefined if verification is off. */
function trustedCa(annotations: Annotations, { ingress, objects }: AnnotationContext): string | undefined {
  const verify = annotations.take("proxy-ssl-verify") ?? "off";
  const reference = annotations.take("proxy-ssl-secret");
  if (verify !== "on" && verify !== "off")
    annotations.markUnenforceable("proxy-ssl-verify", `${JSON.stringify(verify)} is not on or off`);
  if (reference === undefined) {
    if (verify === "on") annotations.ignore("proxy-ssl-verify", '"on" applies only with proxy-ssl-secret');
    return undefined;
  }
  const { namespace = "" } = ingress.metadata;
  const name = reference.startsWith(`${namespace}/`) ? reference.slice(namespace.length + 1) : reference;
  const data = name.includes("/") ? undefined : objects.secret(namespace, name, "ca")?.data;
  if (data?.["tls.key"] !== undefined)
    annotations.ignore("proxy-ssl-secret", `the client certificate in "${reference}" is not sent; only ca.crt is used`);
  const ca = Buffer.from(data?.["ca.crt"] ?? "", "base64").toString();
  if (ca.includes("-----BEGIN CERTIFICATE-----")) return verify === "on" ? ca : undefined;
  const problem = `"${reference}" must be a Secret in namespace "${namespace}" with a PEM certificate in ca.crt`;
  if (verify === "on") annotations.markUnenforceable("proxy-ssl-secret", problem);
  else annotations.ignore("proxy-ssl-secret", problem);
  return undefined;
}
