/** The annotations about the connection to the backend: protocol, TLS, limits and retries. */
import { Buffer } from "node:buffer";
import type { HttpBackend, HttpRoute } from "../http_state.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import type { RuleVariables } from "./templates.ts";
import { bytes, defined, matching, milliseconds, wholeNumber } from "./values.ts";

export interface UpstreamSettings {
  readonly limits: Pick<HttpRoute, "maxBodyBytes" | "readTimeoutMs" | "sendTimeoutMs" | "connectTimeoutMs" | "retries">;
  /** "auto" is the scheme that the client used. */
  readonly protocol: HttpBackend["protocol"] | "auto";
  readonly tls: { readonly name: string | undefined; readonly sendsName: boolean; readonly ca: string | undefined };
}

const protocols = new Map<string, UpstreamSettings["protocol"]>([
  ["HTTP", "http"],
  ["AUTO_HTTP", "auto"],
  ["HTTPS", "https"],
  ["GRPC", "h2c"],
  ["GRPCS", "h2"],
]);
const timeout = (text: string) => milliseconds(text) || undefined;

export function upstreamSettings(given: Annotations, context: AnnotationContext): UpstreamSettings {
  return {
    limits: {
      ...defined("maxBodyBytes", given.read("proxy-body-size", bytes) || undefined),
      ...defined("readTimeoutMs", given.read("proxy-read-timeout", timeout)),
      ...defined("sendTimeoutMs", given.read("proxy-send-timeout", timeout)),
      ...defined("connectTimeoutMs", given.read("proxy-connect-timeout", timeout)),
      ...defined("retries", retriesOf(given)),
    },
    protocol: given.read("backend-protocol", (text) => protocols.get(text.toUpperCase())) ?? "http",
    tls: {
      name: given.read("proxy-ssl-name", matching(/^[\w.-]+$/)),
      sendsName: given.read("proxy-ssl-server-name", matching(/^(?:on|off)$/)) === "on",
      ca: trustedCa(given, context),
    },
  };
}

export function connectionOf(
  { protocol, tls: { name, sendsName, ca } }: UpstreamSettings,
  rule: RuleVariables,
  isSecure: boolean,
): Pick<HttpBackend, "protocol" | "tls"> {
  const tlsName = name ?? `${rule.service_name}.${rule.namespace}.svc`;
  const tls = { ...(sendsName && { serverName: tlsName }), ...(ca !== undefined && { verify: { name: tlsName, ca } }) };
  return {
    protocol: protocol !== "auto" ? protocol : isSecure ? "https" : "http",
    ...(sendsName || ca !== undefined ? { tls } : {}),
  };
}

/** In nginx, 0 means no limit for both the tries and the timeout. */
function retriesOf(given: Annotations): HttpRoute["retries"] {
  const text = given.take("proxy-next-upstream") ?? "error timeout";
  const conditions = new Set(text.split(/\s+/));
  const isUsual = conditions.size === 2 && conditions.has("error") && conditions.has("timeout");
  if (!isUsual && !conditions.has("off"))
    given.ignore("proxy-next-upstream", `${JSON.stringify(text)}: only "error timeout" and "off" are supported`);
  const tries = given.read("proxy-next-upstream-tries", wholeNumber) || undefined;
  const retries = {
    ...defined("maxAttempts", conditions.has("off") ? 1 : tries),
    ...defined("timeoutMs", given.read("proxy-next-upstream-timeout", milliseconds) || undefined),
  };
  return Object.keys(retries).length === 0 ? undefined : retries;
}

/** The CA that the backend's certificate is verified against. Undefined if it is not verified. */
function trustedCa(given: Annotations, { ingress, objects }: AnnotationContext): string | undefined {
  const verify = given.take("proxy-ssl-verify") ?? "off";
  const reference = given.take("proxy-ssl-secret");
  if (verify !== "on" && verify !== "off")
    given.guard("proxy-ssl-verify", `${JSON.stringify(verify)} is not on or off`);
  if (reference === undefined) {
    if (verify === "on") given.ignore("proxy-ssl-verify", '"on" applies only with proxy-ssl-secret');
    return undefined;
  }
  const { namespace = "" } = ingress.metadata;
  const name = reference.startsWith(`${namespace}/`) ? reference.slice(namespace.length + 1) : reference;
  const data = name.includes("/") ? undefined : objects.secret(namespace, name, "ca")?.data;
  if (data?.["tls.key"] !== undefined)
    given.ignore("proxy-ssl-secret", `the client certificate in "${reference}" is not sent; only ca.crt is used`);
  const ca = Buffer.from(data?.["ca.crt"] ?? "", "base64").toString();
  if (ca.includes("-----BEGIN CERTIFICATE-----")) return verify === "on" ? ca : undefined;
  const problem = `"${reference}" must be a Secret in namespace "${namespace}" with a PEM certificate in ca.crt`;
  if (verify === "on") given.guard("proxy-ssl-secret", problem);
  else given.ignore("proxy-ssl-secret", problem);
  return undefined;
}
