/**
 * Applies Traefik's priorities. The proxy prefers the longer path, and two paths are either nested or disjoint. So it
 * is enough to remove each rule that a broader rule of a higher priority hides.
 */
import { pathCovers } from "../../kinds/traefik/rule.ts";
import { isChallengePath } from "../managed_tls.ts";
import { describeIngress } from "../report.ts";
import { describeLocation, type ParsedIngress, type Rule } from "../rules/parsed_ingress.ts";
import { defaultPriority } from "./routers.ts";

/** A rule that competes for a location (a host and path). The first claim on a location wins. */
export interface Claim {
  readonly parsed: ParsedIngress;
  readonly rule: Rule;
}

export const hiddenRuleReason = "PathHidden";

const locationOf = ({ rule: { host, path, type } }: Claim) => ({ host, path, isExact: type === "Exact" });
const priorityOf = (claim: Claim) => claim.rule.router?.priority ?? defaultPriority(locationOf(claim));
const isGuardedByAnnotations = ({ parsed }: Claim) =>
  parsed.rejectsAllRequests || parsed.accessControlFilters.length > 0;

/** Returns the claims that apply on the listener. A priority has no effect on the rules of other namespaces. */
export function applyPriorities(claims: readonly Claim[], isSecure: boolean): readonly Claim[] {
  if (!claims.some(({ rule }) => rule.router !== undefined)) return claims;
  const keyOf = ({ parsed, rule }: Claim) => `${parsed.namespace} ${rule.host}`;
  const pathKeyOf = ({ parsed, rule }: Claim) =>
    `${parsed.ingress.metadata.uid} ${rule.host} ${rule.type} ${rule.path}`;
  const httpPaths = new Set(claims.filter(({ rule }) => rule.router?.scheme === "http").map(pathKeyOf));
  const present = claims.filter((claim) => {
    const { scheme } = claim.rule.router ?? {};
    return isSecure ? scheme !== "http" : scheme !== "https" || !httpPaths.has(pathKeyOf(claim));
  });
  // On HTTP, a rule for HTTPS only redirects or stands in, so it neither hides nor is hidden.
  const competes = ({ parsed, rule }: Claim) => isSecure || (parsed.schemes.http && rule.router?.scheme !== "https");
  const ranked = Map.groupBy(
    present.filter((claim) => competes(claim) && claim.rule.router?.priority !== undefined),
    keyOf,
  );
  // The proxy tries rules without a host last, but in Traefik they compete with those of each host.
  const copies = new Set<Claim>();
  for (const [key, own] of ranked) {
    const [namespace, host = ""] = key.split(" ");
    for (const { parsed, rule } of host === "" ? [] : (ranked.get(`${namespace} `) ?? [])) {
      const copy = { parsed, rule: { ...rule, host } };
      own.push(copy);
      copies.add(copy);
    }
  }
  const byPath = new Map(
    [...ranked].map(([key, own]) => {
      const paths = Map.groupBy(own, ({ rule }) => rule.path);
      return [key, { paths, lengths: [...new Set([...paths.keys()].map((path) => path.length))] }];
    }),
  );
  return [...present, ...copies].filter((claim) => {
    const { parsed, rule } = claim;
    const { paths, lengths = [] } = byPath.get(keyOf(claim)) ?? {};
    if (!competes(claim) || isChallengePath(rule.path)) return true;
    const winner = lengths
      .flatMap((length) => paths?.get(rule.path.slice(0, length)) ?? [])
      .find(
        (other) =>
          priorityOf(other) > priorityOf(claim) &&
          pathCovers(locationOf(other), locationOf(claim)) &&
          // Traefik does not know these annotations, so its priorities must not remove their protection.
          (other.parsed === parsed || !isGuardedByAnnotations(claim)),
      );
    if (winner !== undefined && !copies.has(claim))
      parsed.report(
        hiddenRuleReason,
        `${describeLocation(rule)}: it gets no request, because the path ${winner.rule.path} of ${describeIngress(winner.parsed.ingress, parsed.namespace)} has a higher priority (${priorityOf(winner)}, against ${priorityOf(claim)})`,
        { host: rule.host, path: rule.path },
      );
    return winner === undefined;
  });
}
