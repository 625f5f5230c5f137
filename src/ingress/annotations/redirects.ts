/** The annotations that redirect clients. */
import type { NginxRedirect } from "../http_nginx.ts";
import { isWrittenForNginx } from "../ingress_classes.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import { parseTemplate, type RuleVariables, readTemplateAnnotation } from "./templates.ts";

export interface RedirectSettings {
  /** When to redirect HTTP to HTTPS. "withTls" means only for hosts that have a certificate. */
  readonly https: "never" | "withTls" | "always";
  /** True if an ingress-nginx annotation sets `https`, which then outranks wherry.io/https-redirect. */
  readonly isHttpsExplicit: boolean;
  /** The redirect for all requests. It replaces every backend of the Ingress. */
  readonly allRequests: Redirect | undefined;
  /** The redirect for requests to "/". */
  readonly appRoot: Redirect | undefined;
  readonly fromToWww: boolean;
  /** Whether a redirect to a path is sent without scheme and host. */
  readonly isRelative: boolean;
}

export interface Redirect {
  /** An absolute URL or a path, with variables. */
  readonly url: string;
  readonly status: number;
}

const redirectStatuses = [301, 302, 303, 307, 308];
const sameOrigin = "$scheme://$http_host";

export function redirectSettings(annotations: Annotations, context: AnnotationContext): RedirectSettings {
  const sslRedirect = annotations.flag("ssl-redirect");
  const isForced = annotations.flag("force-ssl-redirect");
  const wantsHttps = sslRedirect ?? isWrittenForNginx(context.ingress);
  if (annotations.flag("preserve-trailing-slash") === false)
    annotations.ignore("preserve-trailing-slash", '"false": a redirect always keeps a trailing slash');
  const temporal = redirectOf(annotations, "temporal-redirect", 302, context);
  const permanent = redirectOf(annotations, "permanent-redirect", 301, context);
  if (temporal && permanent) annotations.ignore("permanent-redirect", "temporal-redirect takes precedence");
  return {
    https: isForced ? "always" : wantsHttps ? "withTls" : "never",
    isHttpsExplicit: sslRedirect !== undefined || isForced === true,
    allRequests: temporal ?? permanent,
    appRoot: appRootOf(annotations, context),
    fromToWww: annotations.flag("from-to-www-redirect") === true,
    isRelative: annotations.flag("relative-redirects") === true,
  };
}

/** Builds the filter for a redirect. Like nginx's `return`, it does not append the client's query. */
export function redirectFilter({ url, status }: Redirect, rule: RuleVariables, isRelative = false): NginxRedirect {
  const prefix = url.startsWith("//") ? "$scheme:" : url.startsWith("/") && !isRelative ? sameOrigin : "";
  return { type: "nginxRedirect", status, url: parseTemplate(prefix + url, rule), keepsQuery: false };
}

/**
 * Returns `host` with "www." added or removed. The from-to-www-redirect annotation sends requests for this alias to
 * `host`. Returns undefined for an empty or wildcard host.
 */
export function wwwAlias(host: string): string | undefined {
  if (host === "" || host.startsWith("*.")) return undefined;
  return host.startsWith("www.") ? host.slice(4) : `www.${host}`;
}

/** A redirect to the same URL on another host. */
export function hostRedirect(host: string): NginxRedirect {
  const url = [{ variable: "scheme" }, `://${host}`, { variable: "host_port" }, { variable: "request_uri" }] as const;
  return { type: "nginxRedirect", status: 308, url, keepsQuery: false };
}

/** A redirect to the same URL with a trailing slash. */
export function slashRedirect(isRelative: boolean): NginxRedirect {
  const origin = isRelative ? [] : ([{ variable: "scheme" }, "://", { variable: "http_host" }] as const);
  return { type: "nginxRedirect", status: 301, url: [...origin, { variable: "uri" }, "/"], keepsQuery: true };
}

function redirectOf(
  annotations: Annotations,
  name: string,
  defaultStatus: number,
  context: AnnotationContext,
): Redirect | undefined {
  const status =
    annotations.read(`${name}-code`, (text) => redirectStatuses.find((code) => `${code}` === text)) ?? defaultStatus;
  const url = readTemplateAnnotation(annotations, name, context);
  if (url === undefined) return undefined;
  if (/^(?:\/|(?:https?|\$scheme|\$\{scheme\}):\/\/[^/])/i.test(url)) return { url, status };
  annotations.ignore(name, `${JSON.stringify(url)} must start with http://, https:// or /`);
  return undefined;
}

function appRootOf(annotations: Annotations, context: AnnotationContext): Redirect | undefined {
  const path = readTemplateAnnotation(annotations, "app-root", context);
  if (path === undefined) return undefined;
  if (/^\/[^?#]/.test(path)) return { url: sameOrigin + path, status: 302 };
  const problem = path.startsWith("/") ? "would redirect to itself" : "must be a path that starts with /";
  annotations.ignore("app-root", `${JSON.stringify(path)} ${problem}`);
  return undefined;
}
