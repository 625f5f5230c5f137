import { needsRegex } from "../annotations/rewrites.ts";
import type { HttpPathMatch } from "../http_state.ts";
import { isWrittenForF5, isWrittenForNginx, isWrittenForTraefik } from "../ingress_classes.ts";
import type { HostOwners } from "../owners/host_owners.ts";
import { planRegex } from "../regex/regex_plan.ts";
import { type ParsedIngress, type Rule, withoutTrailingSlash } from "./parsed_ingress.ts";

export type IsRegexHost = (namespace: string, host: string) => boolean;

/**
 * Returns a function that tells whether the paths that a namespace defines for a host are treated as regular
 * expressions.
 *
 * In ingress-nginx, if one path has use-regex or a rewrite, all paths of that host become regular expressions. Wherry
 * limits this effect to the paths in the same namespace, unless that namespace owns the host. In that case, the host's
 * paths in all namespaces are affected.
 */
export function regexHostPredicate(ingresses: readonly ParsedIngress[], owners: HostOwners): IsRegexHost {
  const regexHostKeys = new Set(
    ingresses.flatMap(({ namespace, rules, settings }) =>
      rules.filter(({ path }) => needsRegex(settings.rewrites, path)).map(({ host }) => `${namespace} ${host}`),
    ),
  );
  return (namespace, host) =>
    regexHostKeys.has(`${namespace} ${host}`) || regexHostKeys.has(`${owners.ownerOf(host) ?? ""} ${host}`);
}

/**
 * Converts a rule's path into the proxy's path matchers. If the path is an unusable regular expression, reports a
 * PathInvalid problem.
 */
export function buildPathMatches(parsed: ParsedIngress, rule: Rule, isRegexHost: boolean): HttpPathMatch[] {
  const { path, type } = rule;
  const literalMatch = literalPathMatch(parsed, rule);
  const enablesRegex = needsRegex(parsed.settings.rewrites, path);
  const isRegex = enablesRegex || (isRegexHost && isWrittenForNginx(parsed.ingress));
  if (!isRegex || (path === "/" && type !== "Exact")) return [literalMatch];

  const regex = (value: string): HttpPathMatch => ({ type: "regex", value, ignoreCase: true });
  const plan = planRegex(path, "start", true);
  if ("problem" in plan) {
    // The path is not a usable regular expression. If it is treated as one only because of another Ingress on the same
    // host, its author meant literal text, so match it literally.
    if (!enablesRegex) return [literalMatch];
    const hasAccessControl = parsed.rejectsAllRequests || parsed.accessControlFilters.length > 0;
    const effect = hasAccessControl ? "Requests that it might match get 503" : "It matches no request";
    parsed.report("PathInvalid", `cannot use the regular expression ${path}: ${plan.problem}. ${effect}`);
  }
  if (type === "Exact") return [literalMatch, regex(path)];
  const isDirectory = type === "Prefix" && path.endsWith("/") && !enablesRegex;
  if (!isDirectory) return [regex(path)];
  // Kubernetes defines that the Prefix "/foo/" also matches "/foo".
  return [regex(path), regex(`${withoutTrailingSlash(path).replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")}$`)];
}

function literalPathMatch(
  { ingress, rejectsAllRequests, accessControlFilters }: ParsedIngress,
  { path, type }: Rule,
): HttpPathMatch {
  if (type === "Exact") return { type: "exact", value: path };
  // Traefik and F5 match a Prefix by characters ("textPrefix"), not by segments, so access control on "/wp-login" also
  // covers "/wp-login.php". Match by characters too if an Ingress was written for one of them and has access control,
  // so that "/wp-login.php" stays protected.
  const needsTextPrefix =
    (isWrittenForTraefik(ingress) || isWrittenForF5(ingress)) &&
    (rejectsAllRequests || accessControlFilters.length > 0) &&
    !path.endsWith("/");
  if (path !== "/" && (type === "ImplementationSpecific" || needsTextPrefix))
    return { type: "textPrefix", value: path };
  return { type: "prefix", value: withoutTrailingSlash(path) };
}
