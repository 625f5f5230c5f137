import { needsRegex } from "../annotations/rewrites.ts";
import type { HttpPathMatch } from "../http_state.ts";
import { isWrittenForF5, isWrittenForNginx, isWrittenForTraefik } from "../ingress_classes.ts";
import type { HostOwners } from "../owners/host_owners.ts";
import { planRegex } from "../regex/regex_plan.ts";
import { type ParsedIngress, type Rule, withoutTrailingSlash } from "./parsed_ingress.ts";

export type IsRegexHost = (namespace: string, host: string) => boolean;

/**
 * Returns a predicate for a namespace and a host. It is true if that namespace's paths on that host are treated as
 * regular expressions.
 *
 * In ingress-nginx, if one path has use-regex or a rewrite, all paths of that host become regular expressions. In
 * Wherry, the effect depends on the namespace of that path:
 * - If the namespace owns the host, all paths of the host are affected.
 * - Otherwise, only that namespace's paths on the host are affected.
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
    // The path is not a usable regular expression. If the rule itself does not enable regular expressions (another rule
    // on the same host does), its author meant literal text. In that case, match the path literally.
    if (!enablesRegex) return [literalMatch];
    const hasAccessControl =
      parsed.rejectsAllRequests || parsed.accessControlFilters.length > 0 || rule.router !== undefined;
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
  // Kubernetes matches a Prefix by whole path segments, but Traefik and F5 match it by characters. With those
  // controllers, access control on "/wp-login" therefore also covers "/wp-login.php". To keep that protection, match by
  // characters ("textPrefix") if the Ingress has access control and was written for Traefik or F5.
  const needsTextPrefix =
    (isWrittenForTraefik(ingress) || isWrittenForF5(ingress)) &&
    (rejectsAllRequests || accessControlFilters.length > 0) &&
    !path.endsWith("/");
  if (path !== "/" && (type === "ImplementationSpecific" || needsTextPrefix))
    return { type: "textPrefix", value: path };
  return { type: "prefix", value: withoutTrailingSlash(path) };
}
