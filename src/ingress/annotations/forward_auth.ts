import { unsupportedVariable } from "../auth_variables.ts";
import type { AuthCacheSettings, AuthService, AuthSubrequest } from "../http_access.ts";
import { findBackendForHost } from "../service_backends.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import { crossNamespaceProblem, parseReference } from "./references.ts";
import { parseSnippet } from "./snippets.ts";
import { optionalProperty, splitCommaSeparated } from "./values.ts";

type Header = AuthSubrequest["headers"][number];

const timeoutMs = 30_000;
const methods = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "TRACE"];
const headerNamePattern = /^[\w-]+$/;
/** The framing and hop-by-hop headers. They cannot be configured, because the proxy sets them itself. */
const framingHeaderPattern = /^(connection|content-length|expect|keep-alive|te|trailer|transfer-encoding|upgrade)$/;
const annotationsRequiringAuthUrl = [
  "auth-method",
  "auth-signin-redirect-param",
  "auth-request-redirect",
  "auth-proxy-set-headers",
  "auth-always-set-cookie",
  "auth-cache-key",
  "auth-cache-duration",
  "auth-response-headers",
  "auth-snippet",
];

/**
 * Returns the forward authentication settings, or undefined if auth-url is not set. If the configuration cannot be
 * enforced, the Ingress is marked to return 503.
 */
export function authServiceOf(annotations: Annotations, context: AnnotationContext): AuthService | undefined {
  const enableGlobalAuth = annotations.take("enable-global-auth");
  if (!annotations.has("auth-url")) {
    // Without auth-url, ingress-nginx falls back to a cluster-wide authentication service (global-auth-url). The
    // enable-global-auth and auth-signin annotations then refer to that service. Wherry has no such service, so it
    // cannot enforce them.
    const reason = "there is no global authentication service; set auth-url";
    if (enableGlobalAuth !== undefined && !/^(false|f|0|off)$/i.test(enableGlobalAuth))
      annotations.markUnenforceable("enable-global-auth", reason);
    if (annotations.take("auth-signin") !== undefined) annotations.markUnenforceable("auth-signin", reason);
    for (const name of annotationsRequiringAuthUrl)
      if (annotations.take(name) !== undefined) annotations.ignore(name, "auth-url is not set");
    return undefined;
  }
  const text = expandStaticVariables(annotations.take("auth-url") ?? "", context);
  const url = parseAuthUrl(text);
  const subrequest = subrequestOf(annotations, "problem" in url ? "/" : url.target, context);
  const service = "problem" in url ? url : resolveAuthService(url, subrequest, context);
  if (!("problem" in service)) return service;
  annotations.markUnenforceable("auth-url", service.problem);
  return undefined;
}

/** Replaces the variables that are the same for every request. */
function expandStaticVariables(template: string, { ingress: { metadata } }: AnnotationContext): string {
  return template
    .replace(/\$(namespace\b|\{namespace\})/g, metadata.namespace ?? "")
    .replace(/\$(ingress_name\b|\{ingress_name\})/g, metadata.name);
}

function templateProblem(template: string): string | undefined {
  const variable = unsupportedVariable(template);
  if (variable !== undefined) return `the variable ${variable} is not supported`;
  return /(?!\t)\p{Cc}/u.test(template) ? `${JSON.stringify(template)} contains a control character` : undefined;
}

interface AuthUrl {
  readonly isSecure: boolean;
  /** The authentication service's host. Undefined if the URL uses the request's own host ($host). */
  readonly host: string | undefined;
  readonly port: number;
  /** The path and query. */
  readonly target: string;
}

function parseAuthUrl(text: string): AuthUrl | { problem: string } {
  if (text === "") return { problem: "it is empty" };
  const [, scheme, authority = "", rest = ""] =
    /^(https?):\/\/(\S+?)((?:[/?]|\$(?:request_)?uri\b)\S*)?$/i.exec(text) ?? [];
  const [, host, portText] = /^(\[[\da-f:.]+\]|[^:@#]+)(?::(\d{1,5}))?$/i.exec(authority) ?? [];
  const isSecure = scheme?.toLowerCase() === "https";
  const port = Number(portText ?? (isSecure ? 443 : 80));
  if (host === undefined || port < 1 || port > 65535)
    return { problem: `${JSON.stringify(text)} is not of the form http[s]://HOST[:PORT]/PATH` };
  const problem = templateProblem(rest);
  if (problem !== undefined) return { problem };
  const target = rest.replace(/#.*/, "").replace(/^(?=\?|$)/, "/");
  if (!host.includes("$")) return { isSecure, host: host.toLowerCase(), port, target };
  if (/^\$\{?(best_http_|http_)?host\}?$/.test(host) && port === (isSecure ? 443 : 80))
    return { isSecure, host: undefined, port, target };
  return { problem: `a client could choose the server ${JSON.stringify(authority)}; use a fixed name or only $host` };
}

function resolveAuthService(
  { isSecure, host, port }: AuthUrl,
  subrequest: AuthSubrequest,
  { ingress, objects }: AnnotationContext,
): AuthService | { problem: string } {
  const ownHosts = [...new Set((ingress.spec.rules ?? []).map((rule) => rule.host?.toLowerCase() ?? ""))];
  if (host === undefined) return { subrequest, ownHosts, isSecure };
  const isDefaultPort = port === (isSecure ? 443 : 80);
  // If the auth-url host is one of this Ingress's hosts, send the subrequest through the proxy's own routes. Never do
  // so for other hosts: another namespace could claim such a host and pose as the authentication service.
  if (isDefaultPort && ownHosts.includes(host)) return { subrequest, ownHosts, fixedHost: host, isSecure };
  const found = findBackendForHost(objects, host, port);
  if ("problem" in found) return found;
  const isHostname = /[a-z]/.test(host) && !host.startsWith("[");
  const backend = {
    key: `auth/${host}:${port}`,
    weight: 1,
    ...found.target,
    protocol: isSecure ? "https" : "http",
    ...(isSecure && isHostname ? { tls: { serverName: host.replace(/\.$/, "") } } : {}),
  } as const;
  // As in ingress-nginx, the Host header has no port.
  return { subrequest, backend, authority: host };
}

function subrequestOf(annotations: Annotations, target: string, context: AnnotationContext): AuthSubrequest {
  const method = annotations.take("auth-method") ?? "GET";
  if (!methods.includes(method))
    annotations.markUnenforceable("auth-method", `${JSON.stringify(method)} is not one of ${methods.join(", ")}`);
  const redirect = readTemplateOrIgnore(annotations, "auth-request-redirect", context);
  return {
    method: methods.includes(method) ? method : "GET",
    target,
    headers: [
      ...(redirect === undefined ? [] : [{ name: "x-auth-request-redirect", value: redirect }]),
      ...readSubrequestHeaders(annotations, "auth-proxy-set-headers", context, (text) =>
        configMapHeaders(text, context),
      ),
      ...readSubrequestHeaders(annotations, "auth-snippet", context, snippetHeaders),
    ],
    responseHeaders: responseHeadersOf(annotations),
    ...optionalProperty("signInUrl", signInUrlOf(annotations, context)),
    alwaysSetCookie: annotations.flag("auth-always-set-cookie") === true,
    timeoutMs,
    ...optionalProperty("cache", cacheSettingsOf(annotations, context)),
  };
}

/**
 * Reads an annotation that may contain nginx variables. An invalid value is ignored, so use this only if ignoring the
 * annotation cannot weaken access control.
 */
function readTemplateOrIgnore(annotations: Annotations, name: string, context: AnnotationContext): string | undefined {
  const template = expandStaticVariables(annotations.take(name) ?? "", context);
  const problem = templateProblem(template);
  if (problem !== undefined) annotations.ignore(name, problem);
  return problem === undefined && template !== "" ? template : undefined;
}

function responseHeadersOf(annotations: Annotations): string[] {
  const names = [...new Set(splitCommaSeparated(annotations.take("auth-response-headers")?.toLowerCase() ?? ""))];
  const isValid = (name: string) => headerNamePattern.test(name) && !framingHeaderPattern.test(name) && name !== "host";
  const invalid = names.find((name) => !isValid(name));
  if (invalid !== undefined)
    annotations.markUnenforceable(
      "auth-response-headers",
      `${JSON.stringify(invalid)} is not a header that can be copied`,
    );
  return names.filter(isValid);
}

/**
 * Reads and validates the headers to send to the authentication service. The service may base its decision on them, so
 * an invalid header makes the Ingress return 503.
 */
function readSubrequestHeaders(
  annotations: Annotations,
  annotation: string,
  context: AnnotationContext,
  read: (text: string) => readonly Header[] | { problem: string },
): Header[] {
  const text = annotations.take(annotation);
  const found = text === undefined ? [] : read(text);
  if ("problem" in found) {
    annotations.markUnenforceable(annotation, found.problem);
    return [];
  }
  const headers = found.map(({ name, value }) => ({
    name: name.toLowerCase(),
    value: expandStaticVariables(value.trim(), context),
  }));
  for (const { name, value } of headers) {
    const isSettable = headerNamePattern.test(name) && (value === "" || !framingHeaderPattern.test(name));
    // Remove the header value from the problem text, because the text appears in an Event and the value may be a
    // credential.
    const problem = isSettable ? templateProblem(value)?.replace(/^".*"/s, "its value") : "it cannot be set";
    if (problem === undefined) continue;
    annotations.markUnenforceable(annotation, `header ${JSON.stringify(name)}: ${problem}`);
    return [];
  }
  return headers;
}

function configMapHeaders(text: string, context: AnnotationContext): Header[] | { problem: string } {
  const reference = parseReference(text, context);
  if ("problem" in reference) return reference;
  if (reference.isCrossNamespace) return { problem: crossNamespaceProblem("ConfigMap", reference) };
  const configMap = context.objects.configMap?.(reference.namespace, reference.name);
  if (configMap === undefined) return { problem: `ConfigMap "${text}" does not exist` };
  return Object.entries(configMap.data ?? {}).map(([name, value]) => ({ name, value }));
}

function snippetHeaders(text: string): Header[] | { problem: string } {
  const directives = parseSnippet(text);
  if (directives === undefined) return { problem: "it is not valid nginx configuration" };
  const unsupported = directives.find(({ name, args }) => name !== "proxy_set_header" || args.length !== 2);
  if (unsupported !== undefined)
    return {
      problem: `it contains ${JSON.stringify(unsupported.name)}; only "proxy_set_header NAME VALUE" is supported`,
    };
  return directives.map(({ args: [name = "", value = ""] }) => ({ name, value }));
}

/**
 * Returns the sign-in URL with the original request's URL added as a query parameter, unless that parameter is already
 * present.
 */
function signInUrlOf(annotations: Annotations, context: AnnotationContext): string | undefined {
  const parameter = annotations.read("auth-signin-redirect-param", (text) => /^[\w.~-]+$/.exec(text)?.[0]) ?? "rd";
  const template = readTemplateOrIgnore(annotations, "auth-signin", context);
  if (template === undefined) return undefined;
  const [, url = "", query = "", fragment = ""] = /^([^?#]*)\??([^#]*)(.*)$/.exec(template) ?? [];
  if (new URLSearchParams(query).get(parameter)) return template;
  const redirectParameter = `${parameter}=$pass_access_scheme://$http_host$escaped_request_uri`;
  return `${url}?${query === "" ? "" : `${query}&`}${redirectParameter}${fragment}`;
}

function cacheSettingsOf(annotations: Annotations, context: AnnotationContext): AuthCacheSettings | undefined {
  const key = readTemplateOrIgnore(annotations, "auth-cache-key", context);
  const text = annotations.take("auth-cache-duration");
  const durations = splitCommaSeparated(text ?? "200 202 401 5m").map(parseCacheDuration);
  if (durations.includes(undefined))
    annotations.ignore(
      "auth-cache-duration",
      `${JSON.stringify(text)} is not like "200 202 5m, 401 30s"; nothing is cached`,
    );
  else if (key !== undefined) return { key, durations: durations.filter((duration) => duration !== undefined) };
  else if (text !== undefined) annotations.ignore("auth-cache-duration", "nothing is cached without auth-cache-key");
  return undefined;
}

const dayMs = 86_400_000;
const unitMs = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: dayMs, w: 7 * dayMs, M: 30 * dayMs, y: 365 * dayMs };

/** Parses one cache duration, in the syntax of nginx's `proxy_cache_valid`. */
function parseCacheDuration(text: string): AuthCacheSettings["durations"][number] | undefined {
  const [, codes = "", digits, unit] = /^((?:(?:\d{3}|any) +)*)(\d{1,9})(\w+)$/.exec(text) ?? [];
  const factor = Object.entries(unitMs).find(([name]) => name === unit)?.[1];
  if (factor === undefined) return undefined;
  const ms = Number(digits) * factor;
  if (codes.includes("any")) return { ms };
  return { statuses: codes === "" ? [200, 301, 302] : codes.trim().split(/ +/).map(Number), ms };
}
