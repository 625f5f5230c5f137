/** Parses the load-balancing annotations: cookie affinity and hashing. */
import type { AffinityCookie } from "../http_nginx.ts";
import type { HttpBackend } from "../http_state.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import { type RuleVariables, takeTemplate, templateOf } from "./templates.ts";
import { defined, matching, token } from "./values.ts";

export interface BalancingSettings {
  readonly cookie: AffinityCookie | undefined;
  readonly hashBy: string | undefined;
}

const sameSiteValues = ["None", "Lax", "Strict"] as const;
const cookiePath = matching(/^\/[!-:<-~]*$/);
const seconds = (text: string) => (/^-?\d{1,10}$/.test(text) ? Number(text) : undefined);

export function balancingSettings(annotations: Annotations, context: AnnotationContext): BalancingSettings {
  const algorithm = annotations.take("load-balance");
  if (algorithm !== undefined && algorithm !== "round_robin")
    annotations.ignore("load-balance", `${JSON.stringify(algorithm)}: only round_robin is supported`);
  // Hashing the address as text is equivalent to hashing its binary form.
  const hashesAddress =
    annotations.peek("upstream-hash-by") === "$binary_remote_addr" && annotations.take("upstream-hash-by");
  const hashBy = hashesAddress ? "$remote_addr" : takeTemplate(annotations, "upstream-hash-by", context);
  const cookie = cookieOf(annotations);
  if (cookie !== undefined && hashBy !== undefined) annotations.ignore("upstream-hash-by", "affinity takes precedence");
  return { cookie, hashBy };
}

export function balancingOf(
  { cookie, hashBy }: BalancingSettings,
  rule: RuleVariables,
): Pick<HttpBackend, "affinityCookie" | "hashBy"> {
  if (cookie === undefined) return defined("hashBy", hashBy === undefined ? undefined : templateOf(hashBy, rule));
  // The cookie's path defaults to the rule's path. If that is a regular expression, use "/", because a browser would
  // never send a cookie with such a path.
  const rulePath = /[\\^$*+?()[\]{}|]/.test(rule.location_path) ? undefined : cookiePath(rule.location_path);
  return { affinityCookie: { path: rulePath ?? "/", ...cookie } };
}

/**
 * Reads the affinity cookie's settings. As in ingress-nginx, the session-cookie-* annotations have no effect unless
 * `affinity` is set.
 */
function cookieOf(annotations: Annotations): AffinityCookie | undefined {
  const isEnabled = annotations.read("affinity", matching(/^cookie$/)) !== undefined;
  const mode = annotations.read("affinity-mode", matching(/^(?:balanced|persistent)$/));
  if (isEnabled && mode === "balanced")
    annotations.ignore("affinity-mode", '"balanced": sessions stay on their pod when pods are added');
  if (annotations.flag("session-cookie-change-on-failure") === false && isEnabled)
    annotations.ignore("session-cookie-change-on-failure", '"false": a session moves if its pod cannot be reached');
  const sameSite = (text: string) => sameSiteValues.find((value) => value.toLowerCase() === text.toLowerCase());
  const cookie = {
    name: annotations.read("session-cookie-name", token) ?? "INGRESSCOOKIE",
    ...defined("path", annotations.read("session-cookie-path", cookiePath)),
    ...defined("domain", annotations.read("session-cookie-domain", matching(/^[\w.-]+$/))),
    ...defined("maxAgeSeconds", annotations.read("session-cookie-max-age", seconds)),
    ...defined("expiresSeconds", annotations.read("session-cookie-expires", seconds)),
    ...defined("secure", annotations.flag("session-cookie-secure")),
    ...defined("sameSite", annotations.read("session-cookie-samesite", sameSite)),
    ...defined("conditionalSameSiteNone", annotations.flag("session-cookie-conditional-samesite-none")),
  };
  return isEnabled ? cookie : undefined;
}
