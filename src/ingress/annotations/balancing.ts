/** The annotations that choose an endpoint: cookie affinity and hashing. */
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

export function balancingSettings(given: Annotations, context: AnnotationContext): BalancingSettings {
  const algorithm = given.take("load-balance");
  if (algorithm !== undefined && algorithm !== "round_robin")
    given.ignore("load-balance", `${JSON.stringify(algorithm)}: only round_robin is supported`);
  // Hashing the address as text is equivalent to hashing its binary form.
  const hashesAddress = given.peek("upstream-hash-by") === "$binary_remote_addr" && given.take("upstream-hash-by");
  const hashBy = hashesAddress ? "$remote_addr" : takeTemplate(given, "upstream-hash-by", context);
  const cookie = cookieOf(given);
  if (cookie !== undefined && hashBy !== undefined) given.ignore("upstream-hash-by", "affinity takes precedence");
  return { cookie, hashBy };
}

export function balancingOf(
  { cookie, hashBy }: BalancingSettings,
  rule: RuleVariables,
): Pick<HttpBackend, "affinityCookie" | "hashBy"> {
  if (cookie === undefined) return defined("hashBy", hashBy === undefined ? undefined : templateOf(hashBy, rule));
  // A browser would never send a cookie whose path is a regular expression.
  const rulePath = /[\\^$*+?()[\]{}|]/.test(rule.location_path) ? undefined : cookiePath(rule.location_path);
  return { affinityCookie: { path: rulePath ?? "/", ...cookie } };
}

/** As in ingress-nginx, the session-cookie-* annotations do nothing without affinity. */
function cookieOf(given: Annotations): AffinityCookie | undefined {
  const isEnabled = given.read("affinity", matching(/^cookie$/)) !== undefined;
  const mode = given.read("affinity-mode", matching(/^(?:balanced|persistent)$/));
  if (isEnabled && mode === "balanced")
    given.ignore("affinity-mode", '"balanced": sessions stay on their pod when pods are added');
  if (given.flag("session-cookie-change-on-failure") === false && isEnabled)
    given.ignore("session-cookie-change-on-failure", '"false": a session moves if its pod cannot be reached');
  const sameSite = (text: string) => sameSiteValues.find((one) => one.toLowerCase() === text.toLowerCase());
  const cookie = {
    name: given.read("session-cookie-name", token) ?? "INGRESSCOOKIE",
    ...defined("path", given.read("session-cookie-path", cookiePath)),
    ...defined("domain", given.read("session-cookie-domain", matching(/^[\w.-]+$/))),
    ...defined("maxAgeSeconds", given.read("session-cookie-max-age", seconds)),
    ...defined("expiresSeconds", given.read("session-cookie-expires", seconds)),
    ...defined("secure", given.flag("session-cookie-secure")),
    ...defined("sameSite", given.read("session-cookie-samesite", sameSite)),
    ...defined("conditionalSameSiteNone", given.flag("session-cookie-conditional-samesite-none")),
  };
  return isEnabled ? cookie : undefined;
}
