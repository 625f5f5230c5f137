/** Parses the load-balancing annotations: cookie affinity and hashing. */
import type { AffinityCookie } from "../http_nginx.ts";
import type { HttpBackend } from "../http_state.ts";
import type { AnnotationContext } from "./context.ts";
import type { Annotations } from "./reader.ts";
import { parseTemplate, type RuleVariables, readTemplateAnnotation } from "./templates.ts";
import { optionalProperty, parseHttpToken, patternParser } from "./values.ts";

export interface BalancingSettings {
  readonly cookie: AffinityCookie | undefined;
  readonly hashBy: string | undefined;
}

const sameSiteValues = ["None", "Lax", "Strict"] as const;
const parseCookiePath = patternParser(/^\/[!-:<-~]*$/);
const parseSeconds = (text: string) => (/^-?\d{1,10}$/.test(text) ? Number(text) : undefined);

export function balancingSettings(annotations: Annotations, context: AnnotationContext): BalancingSettings {
  const algorithm = annotations.take("load-balance");
  if (algorithm !== undefined && algorithm !== "round_robin")
    annotations.ignore("load-balance", `${JSON.stringify(algorithm)}: only round_robin is supported`);
  // Treat $binary_remote_addr as $remote_addr, because both forms identify the same client.
  const usesBinaryAddress =
    annotations.peek("upstream-hash-by") === "$binary_remote_addr" && annotations.take("upstream-hash-by");
  const hashBy = usesBinaryAddress ? "$remote_addr" : readTemplateAnnotation(annotations, "upstream-hash-by", context);
  const cookie = cookieOf(annotations);
  if (cookie !== undefined && hashBy !== undefined) annotations.ignore("upstream-hash-by", "affinity takes precedence");
  return { cookie, hashBy };
}

export function balancingForRule(
  { cookie, hashBy }: BalancingSettings,
  rule: RuleVariables,
): Pick<HttpBackend, "affinityCookie" | "hashBy"> {
  if (cookie === undefined)
    return optionalProperty("hashBy", hashBy === undefined ? undefined : parseTemplate(hashBy, rule));
  // The cookie's path defaults to the rule's path. If the rule's path is a regular expression, use "/", because a
  // browser would never send a cookie with such a path.
  const rulePath = /[\\^$*+?()[\]{}|]/.test(rule.location_path) ? undefined : parseCookiePath(rule.location_path);
  return { affinityCookie: { path: rulePath ?? "/", ...cookie } };
}

/**
 * Reads the affinity cookie's settings. As in ingress-nginx, the session-cookie-* annotations have no effect unless
 * `affinity` is set.
 */
function cookieOf(annotations: Annotations): AffinityCookie | undefined {
  const isEnabled = annotations.read("affinity", patternParser(/^cookie$/)) !== undefined;
  const mode = annotations.read("affinity-mode", patternParser(/^(?:balanced|persistent)$/));
  if (isEnabled && mode === "balanced")
    annotations.ignore("affinity-mode", '"balanced": sessions stay on their pod when pods are added');
  if (annotations.flag("session-cookie-change-on-failure") === false && isEnabled)
    annotations.ignore("session-cookie-change-on-failure", '"false": a session moves if its pod cannot be reached');
  const parseSameSite = (text: string) => sameSiteValues.find((value) => value.toLowerCase() === text.toLowerCase());
  const cookie = {
    name: annotations.read("session-cookie-name", parseHttpToken) ?? "INGRESSCOOKIE",
    ...optionalProperty("path", annotations.read("session-cookie-path", parseCookiePath)),
    ...optionalProperty("domain", annotations.read("session-cookie-domain", patternParser(/^[\w.-]+$/))),
    ...optionalProperty("maxAgeSeconds", annotations.read("session-cookie-max-age", parseSeconds)),
    ...optionalProperty("expiresSeconds", annotations.read("session-cookie-expires", parseSeconds)),
    ...optionalProperty("secure", annotations.flag("session-cookie-secure")),
    ...optionalProperty("sameSite", annotations.read("session-cookie-samesite", parseSameSite)),
    ...optionalProperty("conditionalSameSiteNone", annotations.flag("session-cookie-conditional-samesite-none")),
  };
  return isEnabled ? cookie : undefined;
}
