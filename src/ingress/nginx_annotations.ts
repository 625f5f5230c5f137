import type { AnnotationContext } from "./annotations/context.ts";
import type { Annotations } from "./annotations/reader.ts";
import { bytes, defined, milliseconds, wholeNumber, words } from "./annotations/values.ts";
import type { HttpBackend, HttpFilter, HttpRoute } from "./http_state.ts";
import { isForNginx } from "./ingress_classes.ts";

/** What an Ingress asks for beyond its spec, in the words of ingress-nginx. */
export interface IngressSettings {
  readonly limits: Pick<HttpRoute, "maxBodyBytes" | "readTimeoutMs" | "sendTimeoutMs" | "connectTimeoutMs">;
  /** "withTls": plain HTTP is sent to HTTPS for hosts that have a certificate. */
  readonly httpsRedirect: "never" | "withTls" | "always";
  /** In place of every back end. */
  readonly redirect?: HttpFilter;
  /** Where a call of "/" is sent. */
  readonly appRoot?: string;
  readonly rewriteTarget?: string;
  readonly hasRegexPaths: boolean;
  readonly cors?: HttpFilter;
  readonly backend: Pick<HttpBackend, "protocol" | "affinityCookie">;
  /** A second Ingress for the same paths, for a share of the calls. */
  readonly isCanary: boolean;
}

const protocols: Readonly<Record<string, HttpBackend["protocol"]>> = {
  HTTP: "http",
  AUTO_HTTP: "http",
  HTTPS: "https",
  GRPC: "h2c",
  GRPCS: "h2",
};
const corsMethods = "GET, PUT, POST, DELETE, PATCH, OPTIONS";
const corsHeaders =
  "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";

/** Never throws: what cannot be read is among `ignored`. */
export function ingressSettings(given: Annotations, { ingress }: AnnotationContext): IngressSettings {
  const asksForRedirect = given.flag("ssl-redirect") ?? isForNginx(ingress);
  const forcesRedirect = given.flag("force-ssl-redirect") === true;
  const redirect = redirectOf(given);
  const appRoot = given.take("app-root");
  const rewriteTarget = given.take("rewrite-target");
  const cors = corsOf(given);
  return {
    limits: {
      ...defined("maxBodyBytes", given.read("proxy-body-size", bytes) || undefined),
      ...defined("readTimeoutMs", given.read("proxy-read-timeout", milliseconds)),
      ...defined("sendTimeoutMs", given.read("proxy-send-timeout", milliseconds)),
      ...defined("connectTimeoutMs", given.read("proxy-connect-timeout", milliseconds)),
    },
    httpsRedirect: forcesRedirect ? "always" : asksForRedirect ? "withTls" : "never",
    ...defined("redirect", redirect),
    ...defined("appRoot", appRoot),
    ...defined("rewriteTarget", rewriteTarget),
    hasRegexPaths: given.flag("use-regex") === true,
    ...defined("cors", cors),
    backend: {
      protocol: given.read("backend-protocol", (text) => protocols[text.toUpperCase()]) ?? "http",
      ...defined("affinityCookie", affinityOf(given)),
    },
    isCanary: given.flag("canary") === true,
  };
}

function redirectOf(given: Annotations): HttpFilter | undefined {
  const status = (name: string, otherwise: number) => given.read(name, redirectStatus) ?? otherwise;
  const [permanent, temporal] = [status("permanent-redirect-code", 301), status("temporal-redirect-code", 302)];
  const temporary = given.read("temporal-redirect", (url) => redirectTo(url, temporal));
  return temporary ?? given.read("permanent-redirect", (url) => redirectTo(url, permanent));
}

/** `$request_uri` at the end keeps what was asked for; nginx' other variables are not known. */
function redirectTo(url: string, status: number): HttpFilter | undefined {
  const keepsPath = /\$(request_uri|uri)$/.test(url);
  const target = url.replace(/\$(request_uri|uri)$/, "").replace(/^\$scheme:/, "");
  if (target.includes("$")) return undefined;
  const match = /^(?:(https?):)?\/\/([^/:?#]+)(?::(\d+))?(.*)$/.exec(target);
  const [, scheme, host, port, path = ""] = match ?? [undefined, undefined, undefined, undefined, target];
  if (match === null && !target.startsWith("/")) return undefined;
  return {
    type: "redirect",
    status,
    ...(scheme === "http" || scheme === "https" ? { scheme } : {}),
    ...defined("host", host?.toLowerCase()),
    ...defined("port", port === undefined ? undefined : Number(port)),
    ...(keepsPath ? {} : { path: { type: "full", value: path || "/" } }),
  };
}

function corsOf(given: Annotations): HttpFilter | undefined {
  const isWanted = given.flag("enable-cors") === true;
  const origins = words(given.take("cors-allow-origin") ?? "*");
  const methods = words(given.take("cors-allow-methods") ?? corsMethods);
  const headers = words(given.take("cors-allow-headers") ?? corsHeaders);
  const exposed = words(given.take("cors-expose-headers") ?? "");
  const credentials = given.flag("cors-allow-credentials") ?? true;
  const maxAgeSeconds = given.read("cors-max-age", wholeNumber) ?? 1_728_000;
  if (!isWanted) return undefined;
  return { type: "cors", origins, methods, headers, exposed, credentials, maxAgeSeconds };
}

function affinityOf(given: Annotations): HttpBackend["affinityCookie"] {
  const isWanted = given.read("affinity", (text) => text === "cookie" || undefined) === true;
  const name = given.take("session-cookie-name") ?? "INGRESSCOOKIE";
  const maxAgeSeconds = given.read("session-cookie-max-age", wholeNumber);
  const path = given.take("session-cookie-path");
  for (const like of ["affinity-mode", "affinity-canary-behavior", "session-cookie-change-on-failure"])
    given.take(like);
  for (const like of ["expires", "samesite", "secure", "conditional-samesite-none"])
    given.take(`session-cookie-${like}`);
  return isWanted ? { name, ...defined("maxAgeSeconds", maxAgeSeconds), ...defined("path", path) } : undefined;
}

const redirectStatus = (text: string): number | undefined => {
  const status = wholeNumber(text) ?? 0;
  return status >= 300 && status <= 308 ? status : undefined;
};
