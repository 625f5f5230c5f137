import { parseCidr } from "../cidr.ts";
import type { AuthService, BasicAuth, HttpAccessFilter } from "../http_access.ts";
import type { HttpFilter } from "../http_state.ts";
import { basicAuthOf } from "./basic_auth.ts";
import { clientCertificateFilter } from "./client_certificates.ts";
import type { AnnotationContext } from "./context.ts";
import { authServiceOf } from "./forward_auth.ts";
import type { Annotations } from "./reader.ts";
import { defined, wholeNumber, words } from "./values.ts";

const defaultBurstMultiplier = 5;

/** The filters that decide which clients an Ingress serves, in the order in which nginx runs them. */
export function accessFilters(given: Annotations, context: AnnotationContext): HttpFilter[] {
  const before = [clientCertificateFilter(given, context), rateLimitOf(given, context)];
  const checks = combined(given, {
    denied: deniedRanges(given),
    allowed: allowedRanges(given),
    basicAuth: basicAuthOf(given, context),
    service: authServiceOf(given, context),
  });
  return [...before, ...checks].filter((filter) => filter !== undefined);
}

interface Checks {
  readonly denied: readonly string[] | undefined;
  readonly allowed: readonly string[] | undefined;
  readonly basicAuth: BasicAuth | undefined;
  readonly service: AuthService | undefined;
}

function combined(given: Annotations, checks: Checks): (HttpAccessFilter | undefined)[] {
  const { denied, allowed, basicAuth, service } = checks;
  const satisfy = given.read("satisfy", (text) => (text === "any" || text === "all" ? text : undefined));
  if (satisfy === "any" && (basicAuth !== undefined || service !== undefined))
    return [
      {
        type: "satisfyAny",
        ...defined("allowed", allowed),
        ...defined("denied", denied),
        ...defined("basicAuth", basicAuth),
        ...service,
      },
    ];
  return [
    denied && { type: "deniedSources", denied },
    allowed && { type: "sources", allowed },
    basicAuth,
    service && { type: "forwardAuth", ...service },
  ];
}

function rangesOf(given: Annotations, name: string): { valid: string[]; problem?: string } {
  const all = words(given.take(name) ?? "");
  const valid = all.filter((range) => parseCidr(range) !== undefined);
  const invalid = all.filter((range) => !valid.includes(range)).map((range) => JSON.stringify(range));
  if (all.length === 0) return { valid, problem: "it is empty" };
  return invalid.length === 0 ? { valid } : { valid, problem: `not an IP address or CIDR: ${invalid.join(", ")}` };
}

/** The spelling that applies. As in ingress-nginx, "allowlist" wins over "whitelist" unless it is empty. */
function spellingOf(given: Annotations, allowlist: string, whitelist: string): string | undefined {
  const present = [allowlist, whitelist].filter((name) => given.has(name));
  const used = present.find((name) => given.peek(name) !== undefined) ?? present[0];
  for (const name of present.filter((one) => one !== used)) {
    const value = given.take(name);
    if (value !== undefined && value !== given.peek(allowlist)) given.ignore(name, `${allowlist} applies instead`);
  }
  return used;
}

/** Omitting an invalid allowlist entry admits no additional client, so the valid entries still apply. */
function allowedRanges(given: Annotations): string[] | undefined {
  const name = spellingOf(given, "allowlist-source-range", "whitelist-source-range");
  if (name === undefined) return undefined;
  const { valid, problem } = rangesOf(given, name);
  if (valid.length === 0) given.guard(name, problem);
  else if (problem !== undefined) given.ignore(name, `${problem}; the other entries apply`);
  return valid.length === 0 ? undefined : valid;
}

function deniedRanges(given: Annotations): string[] | undefined {
  const name = "denylist-source-range";
  if (!given.has(name)) return undefined;
  const { valid, problem } = rangesOf(given, name);
  if (problem !== undefined) given.guard(name, problem);
  return valid.length === 0 ? undefined : valid;
}

function rateLimitOf(given: Annotations, { ingress }: AnnotationContext): HttpAccessFilter | undefined {
  const multiplier = given.read("limit-burst-multiplier", count) ?? defaultBurstMultiplier;
  const rate = (name: string, perMs: number) => {
    const requests = limitOf(given, name);
    return requests === undefined ? [] : [{ requests, perMs, burst: requests * multiplier }];
  };
  const rates = [...rate("limit-rps", 1000), ...rate("limit-rpm", 60_000)];
  const connections = limitOf(given, "limit-connections");
  const exempt = exemptRanges(given);
  if (rates.length === 0 && connections === undefined) return undefined;
  const zone = `${ingress.metadata.namespace}/${ingress.metadata.name}`;
  return { type: "rateLimit", zone, rates, ...defined("connections", connections), exempt };
}

const count = (text: string): number | undefined => (text.length <= 9 ? wholeNumber(text) : undefined);

/** Undefined if there is no limit. A value of 0 also means no limit. */
function limitOf(given: Annotations, name: string): number | undefined {
  const text = given.take(name);
  if (text === undefined) return undefined;
  const limit = count(text);
  if (limit === undefined) given.guard(name, `${JSON.stringify(text)} is not a whole number from 0 to 999999999`);
  return limit || undefined;
}

function exemptRanges(given: Annotations): string[] {
  const name = spellingOf(given, "limit-allowlist", "limit-whitelist");
  if (name === undefined || given.take(name) === undefined) return [];
  const { valid, problem } = rangesOf(given, name);
  if (problem !== undefined) given.ignore(name, `${problem}; the other entries apply`);
  return valid;
}
