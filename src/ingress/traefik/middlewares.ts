/** Translates Traefik's middlewares to the proxy's filters, in the same order. */
import { type MiddlewareReference, otherNamespaceProblem } from "../../kinds/traefik/ingress_route.ts";
import { type Middleware, type OptionsOf, periodMs, readMiddleware } from "../../kinds/traefik/middleware.ts";
import type { AnnotationContext } from "../annotations/context.ts";
import { parseBackendHost } from "../backend_hosts.ts";
import { detectHashScheme, hashesByUser } from "../htpasswd_file.ts";
import type { HttpFilter } from "../http_state.ts";
import { searchPatterns } from "../http_traefik.ts";
import { planRegex } from "../regex/regex_plan.ts";
import { traefikUsers } from "../secret_uses.ts";
import { findBackendForHost } from "../service_backends.ts";
import { headerFilters } from "./headers.ts";

/** Limits what chains of chains can expand to. */
const maxMiddlewares = 64;
const providerSuffix = "@kubernetescrd";

class MiddlewareError extends Error {}

function refuse(problem: string): never {
  throw new MiddlewareError(problem);
}

/** Traefik replaces each run of other characters than letters and digits in a qualified name. */
const normalized = (name: string) => name.replace(/[^a-z\d]+/gi, "-");

/** Translates the middlewares of one Ingress or IngressRoute. */
export class MiddlewareTranslator {
  readonly #context: AnnotationContext;
  readonly #namespace: string;
  readonly #inlineSpecs: Readonly<Record<string, unknown>>;
  /** The filters of each middleware other than a chain, so that routes share them. */
  readonly #filtersByName = new Map<string, readonly HttpFilter[]>();

  constructor(context: AnnotationContext, inlineSpecs: Readonly<Record<string, unknown>> = {}) {
    this.#context = context;
    this.#namespace = context.ingress.metadata.namespace ?? "";
    this.#inlineSpecs = inlineSpecs;
  }

  translate(
    reference: MiddlewareReference,
  ): { readonly filters: readonly HttpFilter[] } | { readonly problem: string } {
    try {
      return { filters: this.#expand(reference, [], { left: maxMiddlewares }) };
    } catch (error) {
      if (error instanceof MiddlewareError) return { problem: error.message };
      throw error;
    }
  }

  #expand(reference: MiddlewareReference, chains: readonly string[], budget: { left: number }): readonly HttpFilter[] {
    if (budget.left-- === 0) refuse(`the chain ${chains[0]} has more than ${maxMiddlewares} middlewares`);
    const { name, spec } = this.#find(reference);
    if (chains.includes(name)) refuse(`the chain ${name} contains itself`);
    const known = this.#filtersByName.get(name);
    if (known !== undefined) return known;
    const middleware = readMiddleware(spec);
    if ("problem" in middleware) refuse(`middleware ${name}: ${middleware.problem}`);
    if (middleware.type === "chain")
      return (middleware.options.middlewares ?? []).flatMap((inner) => this.#expand(inner, [...chains, name], budget));
    try {
      const filters = filtersOf(middleware, name, this.#context);
      this.#filtersByName.set(name, filters);
      return filters;
    } catch (error) {
      if (error instanceof MiddlewareError) refuse(`middleware ${name}: ${error.message}`);
      throw error;
    }
  }

  /** Looks only in the route's namespace, so the result tells nothing about another one. */
  #find(reference: MiddlewareReference): { readonly name: string; readonly spec: unknown } {
    const { name } = reference;
    const namespace = this.#namespace;
    if (Object.hasOwn(this.#inlineSpecs, name)) return { name, spec: this.#inlineSpecs[name] };
    if ((reference.namespace || namespace) !== namespace)
      refuse(`${otherNamespaceProblem("Middleware", reference)}; copy it into this one`);
    const isQualified = name.endsWith(providerSuffix);
    if (!isQualified && name.includes("@"))
      refuse(`the middleware ${name} is not a Middleware object; create one in this namespace`);
    const wanted = normalized(name.slice(0, -providerSuffix.length));
    if (isQualified && !wanted.startsWith(normalized(`${namespace}-`)))
      refuse(`the middleware ${name} is in another namespace; copy it, and name it ${namespace}-NAME${providerSuffix}`);
    const [found, other] = (this.#context.objects.middlewares?.(namespace) ?? []).filter(({ metadata }) =>
      isQualified ? normalized(`${namespace}-${metadata.name}`) === wanted : metadata.name === name,
    );
    if (found === undefined) refuse(`the middleware ${name} does not exist in the namespace ${namespace}`);
    if (other !== undefined) refuse(`${name} names both ${found.metadata.name} and ${other.metadata.name}`);
    return { name: found.metadata.name, spec: found.spec };
  }
}

function filtersOf(
  middleware: Exclude<Middleware, { type: "chain" }>,
  name: string,
  context: AnnotationContext,
): readonly HttpFilter[] {
  const ignore = (why: string) => {
    context.report("MiddlewareIgnored", `the middleware ${name} has no effect: ${why}`);
    return [];
  };
  switch (middleware.type) {
    case "ignored":
      return ignore(`the type ${middleware.name} is not supported`);
    case "addPrefix":
      return [{ type: "addPrefix", prefix: middleware.options.prefix }];
    case "stripPrefix":
      return [{ type: "stripPrefix", prefixes: (middleware.options.prefixes ?? []).map((prefix) => prefix.trim()) }];
    case "redirectScheme": {
      const { scheme, port, permanent = false } = middleware.options;
      const isDefault = !port || ["http:80", "https:443"].includes(`${scheme}:${port}`);
      return [{ type: "redirectScheme", scheme, port: isDefault ? "" : `:${port}`, isPermanent: permanent }];
    }
    case "redirectRegex":
      return [redirectRegex(middleware.options)];
    case "headers":
      for (const pattern of middleware.options.accessControlAllowOriginListRegex ?? []) groupNamesOf(pattern);
      return headerFilters(middleware.options);
    case "ipAllowList":
    case "ipWhiteList": {
      const { sourceRange, rejectStatusCode: status } = middleware.options;
      return [{ type: "sources", allowed: sourceRange.map((range) => range.trim()), ...(status && { status }) }];
    }
    case "basicAuth":
      return [basicAuth(middleware.options, context)];
    case "forwardAuth":
      return [forwardAuth(middleware.options, context)];
    case "rateLimit":
      return rateLimit(middleware.options);
    case "compress": {
      const { encodings, defaultEncoding, minResponseBodyBytes, includedContentTypes, excludedContentTypes } =
        middleware.options;
      if (encodings?.includes("gzip") === false) return ignore("the only supported encoding is gzip");
      const mediaTypes = (types: readonly string[] = []) =>
        types.map((type) => type.replace(/;.*/s, "").trim().toLowerCase());
      return [
        {
          type: "compress",
          minBytes: minResponseBodyBytes || 1024,
          included: mediaTypes(includedContentTypes),
          excluded: mediaTypes(excludedContentTypes),
          isDefault: defaultEncoding === "gzip",
        },
      ];
    }
  }
}

/** Refuses a pattern that the proxy cannot run. */
function groupNamesOf(pattern: string): ReadonlyMap<string, number> {
  const plan = planRegex(pattern, "anywhere");
  return "problem" in plan ? refuse(`cannot use the regular expression ${pattern}: ${plan.problem}`) : plan.groupNames;
}

function redirectRegex({ regex, replacement, permanent = false }: OptionsOf<"redirectRegex">): HttpFilter {
  const names = groupNamesOf(regex);
  for (const pattern of searchPatterns(regex)) groupNamesOf(pattern);
  // As in Go's Regexp.Expand, "$1x" names the group "1x", and a group that does not exist is empty.
  const parts = replacement.split(/(\$\$|\$\w+|\$\{\w+\})/).map((part, at) => {
    if (at % 2 === 0 || part === "$$") return at % 2 === 0 ? part : "$";
    const group = part.replace(/[${}]/g, "");
    return /^(0|[1-9]\d{0,3})$/.test(group) ? Number(group) : (names.get(group) ?? "");
  });
  return { type: "redirectRegex", pattern: regex, replacement: parts, isPermanent: permanent };
}

function basicAuth(options: OptionsOf<"basicAuth">, { ingress, objects, report }: AnnotationContext): HttpFilter {
  const { secret: name, realm, removeHeader = false, headerField } = options;
  if (!/^[a-z\d][a-z\d.-]*$/.test(name))
    refuse(`${JSON.stringify(name)} is not the name of a Secret in this namespace`);
  const secret = objects.secret(ingress.metadata.namespace ?? "", name, "traefik-users");
  if (secret === undefined) refuse(`Secret "${name}" does not exist`);
  const users = traefikUsers(secret);
  if (users.length === 0)
    refuse(
      `Secret "${name}" needs exactly one key, with lines from "htpasswd -nB", or the type kubernetes.io/basic-auth`,
    );
  const [user] = [...hashesByUser(users)].find(([, hash]) => typeof detectHashScheme(hash) !== "string") ?? [];
  if (user !== undefined)
    report(
      "PasswordUnusable",
      `the user ${JSON.stringify(user)} of Secret "${name}" cannot sign in. Hash with "htpasswd -B"`,
    );
  const userHeader = headerField?.toLowerCase();
  return {
    type: "basicAuth",
    realm: realm || "traefik",
    users,
    keepsHeader: !removeHeader,
    ...(userHeader && { userHeader }),
  };
}

function forwardAuth(options: OptionsOf<"forwardAuth">, { ingress, objects }: AnnotationContext): HttpFilter {
  const { namespace = "" } = ingress.metadata;
  const url = new URL(options.address);
  if (url.username !== "") refuse("a user name in forwardAuth.address is not supported");
  const isSecure = url.protocol === "https:";
  const port = Number(url.port || (isSecure ? 443 : 80));
  const host = /^(?!localhost$)[a-z][\w-]*$/.test(url.hostname) ? `${url.hostname}.${namespace}.svc` : url.hostname;
  const parsed = parseBackendHost(host, objects.clusterDomain);
  if (objects.isFork?.(namespace) && (parsed.type !== "service" || parsed.namespace !== namespace))
    refuse(`a fork may not send requests to ${url.hostname}`);
  const found = findBackendForHost(objects, host, port);
  const hint = host === url.hostname ? "" : `. For a service of another project, write ${url.hostname}.PROJECT.svc`;
  if ("problem" in found) refuse(found.problem + hint);
  const { authResponseHeadersRegex: pattern, authSigninURL: signInUrl, maxResponseBodySize = -1 } = options;
  if (pattern) groupNamesOf(pattern);
  const name = url.hostname.replace(/^\[|[\].]$/g, "");
  const tls = {
    ...(parsed.type !== "address" && { serverName: name }),
    ...(!options.tls?.insecureSkipVerify && { verify: { name } }),
  };
  const lowerCase = (names: readonly string[] = []) => names.map((one) => one.toLowerCase());
  const backend = { key: `auth/${host}:${port}`, weight: 1, ...found.target, ...(isSecure && { tls }) };
  return {
    type: "traefikForwardAuth",
    backend: { ...backend, protocol: isSecure ? "https" : "http" },
    url: url.href,
    trustsEarlierHeaders: options.trustForwardHeader === true,
    requestHeaders: lowerCase(options.authRequestHeaders),
    responseHeaders: lowerCase(options.authResponseHeaders),
    ...(pattern && { responseHeaderPattern: pattern }),
    cookies: options.addAuthCookiesToResponse ?? [],
    ...(signInUrl && { signInUrl }),
    keepsLocation: options.preserveLocationHeader === true,
    keepsMethod: options.preserveRequestMethod === true,
    ...(maxResponseBodySize >= 0 && { maxBodyBytes: maxResponseBodySize }),
  };
}

function rateLimit({ average, burst = 1, period = 0 }: OptionsOf<"rateLimit">): HttpFilter[] {
  if (!average) return [];
  const perMs = periodMs(period) || 1000;
  // Traefik delays a request that is early by half an interval, or half a second at most. The proxy admits it at once.
  const early = Math.min(0.5, (500 * average) / perMs);
  const rates = [{ requests: average, perMs, burst: Math.max(burst, 1) - 1 + early }];
  return [{ type: "rateLimit", zone: "", rates, exempt: [], status: 429 }];
}
