import { parseCidr } from "../../lib/cidr/cidr_set.ts";
import type { AuthService, BasicAuth, HttpAccessFilter } from "../http_access.ts";
import type { HttpFilter } from "../http_state.ts";
import { basicAuthOf } from "./basic_auth.ts";
import { clientCertificateFilter } from "./client_certificates.ts";
import type { AnnotationContext } from "./context.ts";
import { authServiceOf } from "./forward_auth.ts";
import type { Annotations } from "./reader.ts";
import { optionalProperty, parseWholeNumber, splitCommaSeparated } from "./values.ts";

const defaultBurstMultiplier = 5;

/**
 * Returns an Ingress's access-control filters, in the order in which nginx runs them. If an annotation cannot be
 * enforced, the Ingress is marked to return 503.
 */
export function accessFilters(annotations: Annotations, context: AnnotationContext): HttpFilter[] {
  const earlyFilters = [clientCertificateFilter(annotations, context), rateLimitOf(annotations, context)];
  const checks = combineChecks(annotations, {
    denied: deniedRanges(annotations),
    allowed: allowedRanges(annotations),
    basicAuth: basicAuthOf(annotations, context),
    authService: authServiceOf(annotations, context),
  });
  return [...earlyFilters, ...checks].filter((filter) => filter !== undefined);
}

interface Checks {
  readonly denied: readonly string[] | undefined;
  readonly allowed: readonly string[] | undefined;
  readonly basicAuth: BasicAuth | undefined;
  readonly authService: AuthService | undefined;
}

function combineChecks(annotations: Annotations, checks: Checks): (HttpAccessFilter | undefined)[] {
  const { denied, allowed, basicAuth, authService } = checks;
  const satisfy = annotations.read("satisfy", (text) => (text === "any" || text === "all" ? text : undefined));
  if (satisfy === "any" && (basicAuth !== undefined || authService !== undefined))
    return [
      {
        type: "satisfyAny",
        ...optionalProperty("allowed", allowed),
        ...optionalProperty("denied", denied),
        ...optionalProperty("basicAuth", basicAuth),
        ...authService,
      },
    ];
  return [
    denied && { type: "deniedSources", denied },
    allowed && { type: "sources", allowed },
    basicAuth,
    authService && { type: "forwardAuth", ...authService },
  ];
}

function rangesOf(annotations: Annotations, name: string): { valid: string[]; problem?: string } {
  const entries = splitCommaSeparated(annotations.take(name) ?? "");
  const valid = entries.filter((range) => parseCidr(range) !== undefined);
  const invalid = entries.filter((range) => !valid.includes(range)).map((range) => JSON.stringify(range));
  if (entries.length === 0) return { valid, problem: "it is empty" };
  return invalid.length === 0 ? { valid } : { valid, problem: `not an IP address or CIDR: ${invalid.join(", ")}` };
}

/**
 * Chooses between the "allowlist" and "whitelist" spellings of an annotation, and returns the name to read. As in
 * ingress-nginx, the "allowlist" spelling wins unless its value is empty.
 */
function effectiveSpelling(annotations: Annotations, allowlistName: string, whitelistName: string): string | undefined {
  const present = [allowlistName, whitelistName].filter((name) => annotations.has(name));
  const effectiveName = present.find((name) => annotations.peek(name) !== undefined) ?? present[0];
  for (const name of present.filter((spelling) => spelling !== effectiveName)) {
    const value = annotations.take(name);
    if (value !== undefined && value !== annotations.peek(allowlistName))
      annotations.ignore(name, `${allowlistName} applies instead`);
  }
  return effectiveName;
}

/**
 * Reads the allowlist. Invalid entries are skipped, and the valid entries still apply. This is safe, because skipping
 * an entry never admits additional clients.
 */
function allowedRanges(annotations: Annotations): string[] | undefined {
  const name = effectiveSpelling(annotations, "allowlist-source-range", "whitelist-source-range");
  if (name === undefined) return undefined;
  const { valid, problem } = rangesOf(annotations, name);
  if (valid.length === 0) annotations.markUnenforceable(name, problem);
  else if (problem !== undefined) annotations.ignore(name, `${problem}; the other entries apply`);
  return valid.length === 0 ? undefined : valid;
}

function deniedRanges(annotations: Annotations): string[] | undefined {
  const name = "denylist-source-range";
  if (!annotations.has(name)) return undefined;
  const { valid, problem } = rangesOf(annotations, name);
  if (problem !== undefined) annotations.markUnenforceable(name, problem);
  return valid.length === 0 ? undefined : valid;
}

function rateLimitOf(annotations: Annotations, { ingress }: AnnotationContext): HttpAccessFilter | undefined {
  const multiplier = annotations.read("limit-burst-multiplier", parseCount) ?? defaultBurstMultiplier;
  const rate = (name: string, perMs: number) => {
    const requests = limitOf(annotations, name);
    return requests === undefined ? [] : [{ requests, perMs, burst: requests * multiplier }];
  };
  const rates = [...rate("limit-rps", 1000), ...rate("limit-rpm", 60_000)];
  const connections = limitOf(annotations, "limit-connections");
  const exempt = exemptRanges(annotations);
  if (rates.length === 0 && connections === undefined) return undefined;
  const zone = `${ingress.metadata.namespace}/${ingress.metadata.name}`;
  return { type: "rateLimit", zone, rates, ...optionalProperty("connections", connections), exempt };
}

const parseCount = (text: string): number | undefined => (text.length <= 9 ? parseWholeNumber(text) : undefined);

/** Reads a limit annotation. Returns undefined if it is absent or 0, which both mean no limit. */
function limitOf(annotations: Annotations, name: string): number | undefined {
  const text = annotations.take(name);
  if (text === undefined) return undefined;
  const limit = parseCount(text);
  if (limit === undefined)
    annotations.markUnenforceable(name, `${JSON.stringify(text)} is not a whole number from 0 to 999999999`);
  return limit || undefined;
}

function exemptRanges(annotations: Annotations): string[] {
  const name = effectiveSpelling(annotations, "limit-allowlist", "limit-whitelist");
  if (name === undefined || annotations.take(name) === undefined) return [];
  const { valid, problem } = rangesOf(annotations, name);
  if (problem !== undefined) annotations.ignore(name, `${problem}; the other entries apply`);
  return valid;
}
