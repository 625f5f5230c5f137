/** Reads the spec of a Middleware. Compose labels are converted to this form first. */
import * as z from "zod/mini";
import { parseCidr, parseIp } from "../../lib/ip.ts";
import { isRecord } from "../../lib/record.ts";
import { isUnset, malformed, readOptions, type SpecProblem, unsupported } from "./spec_problem.ts";

const unitMs: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };

/** A Go duration or a number of seconds. Returns NaN for anything else. */
export function periodMs(period: string | number): number {
  const text = /^\d+$/.test(`${period}`) ? `${period}s` : `${period}`;
  const parts = [...text.matchAll(/(\d{1,9}(?:\.\d{1,9})?)(ms|s|m|h)/gy)];
  if (parts.length === 0 || parts.map(([part]) => part).join("") !== text) return Number.NaN;
  return parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (unitMs[unit] ?? 0), 0);
}

function createSchemas() {
  const string = z.string("must be a string");
  const checked = (isValid: (value: string) => boolean, expected: string) =>
    string.check(z.refine(isValid, { error: ({ input }) => `is ${JSON.stringify(input)}, which is not ${expected}` }));
  const matching = (pattern: RegExp, expected: string) => checked((value) => pattern.test(value), expected);
  const listOf = <T extends z.ZodMiniType>(item: T) => z.array(item, "must be a list");
  const text = z.optional(string);
  const texts = z.optional(listOf(string));
  const flag = z.optional(z.boolean("must be true or false"));
  const integer = z.int("must be a whole number");
  const count = z.optional(integer.check(z.gte(0, "must not be negative")));
  const headerName = matching(/^[\w!#$%&'*+.^`|~-]+$/, "a header's name");
  const headerNames = z.optional(listOf(headerName));
  const headers = z.optional(z.record(headerName, string, "must map the names of headers to strings"));
  const range = checked(
    (value) => (parseCidr(value.trim()) ?? parseIp(value.trim())) !== undefined,
    "an IP address or CIDR",
  );
  const ipAllowList = z.object({
    sourceRange: listOf(range).check(z.minLength(1, "is empty")),
    rejectStatusCode: z.optional(integer.check(z.refine((code) => code >= 200 && code < 600, "is not a status code"))),
  });
  const period = z.union([string, integer], "must be a duration, such as 1m");
  return {
    addPrefix: z.object({ prefix: matching(/^\//, "a path that starts with /") }),
    basicAuth: z.object({ secret: matching(/./, "a name"), realm: text, removeHeader: flag, headerField: text }),
    chain: z.object({ middlewares: z.optional(listOf(z.object({ name: string, namespace: text }, "must be a map"))) }),
    compress: z.object({
      excludedContentTypes: texts,
      includedContentTypes: texts,
      minResponseBodyBytes: count,
      encodings: texts,
      defaultEncoding: text,
    }),
    forwardAuth: z.object({
      address: checked((value) => /^https?:\/\//i.test(value) && URL.canParse(value), "an http or https URL"),
      trustForwardHeader: flag,
      authRequestHeaders: headerNames,
      authResponseHeaders: headerNames,
      authResponseHeadersRegex: text,
      addAuthCookiesToResponse: texts,
      authSigninURL: text,
      preserveLocationHeader: flag,
      preserveRequestMethod: flag,
      maxResponseBodySize: z.optional(integer),
      // These two apply only to Traefik's access log and to forwardBody.
      headerField: text,
      maxBodySize: z.optional(integer),
      tls: z.optional(z.looseObject({ insecureSkipVerify: flag }, "must be a map")),
    }),
    headers: z.object({
      customRequestHeaders: headers,
      customResponseHeaders: headers,
      accessControlAllowCredentials: flag,
      accessControlAllowHeaders: texts,
      accessControlAllowMethods: texts,
      accessControlAllowOriginList: texts,
      accessControlAllowOriginListRegex: texts,
      accessControlExposeHeaders: texts,
      accessControlMaxAge: z.optional(integer),
      addVaryHeader: flag,
      // It applies only to allowedHosts.
      hostsProxyHeaders: texts,
      sslProxyHeaders: headers,
      sslRedirect: flag,
      stsSeconds: count,
      stsIncludeSubdomains: flag,
      stsPreload: flag,
      forceSTSHeader: flag,
      frameDeny: flag,
      customFrameOptionsValue: text,
      contentTypeNosniff: flag,
      browserXssFilter: flag,
      customBrowserXSSValue: text,
      contentSecurityPolicy: text,
      contentSecurityPolicyReportOnly: text,
      referrerPolicy: text,
      permissionsPolicy: text,
      featurePolicy: text,
      isDevelopment: flag,
    }),
    ipAllowList,
    ipWhiteList: ipAllowList,
    rateLimit: z.object({
      average: count,
      burst: count,
      period: z.optional(period.check(z.refine((value) => periodMs(value) >= 0, "must be a duration, such as 1m"))),
    }),
    redirectRegex: z.object({ regex: string, replacement: string, permanent: flag }),
    redirectScheme: z.object({
      scheme: matching(/^[a-z][a-z\d+.-]*$/i, "a scheme"),
      port: z.optional(matching(/^\d{0,5}$/, "a port")),
      permanent: flag,
    }),
    stripPrefix: z.object({ prefixes: texts, forceSlash: flag }),
  };
}

type Schemas = ReturnType<typeof createSchemas>;
export type OptionsOf<T extends keyof Schemas> = z.infer<Schemas[T]>;
export type Middleware =
  | { [T in keyof Schemas]: { readonly type: T; readonly options: OptionsOf<T> } }[keyof Schemas]
  | { readonly type: "ignored"; readonly name: string };

let schemas: Readonly<Record<string, z.ZodMiniObject>> | undefined;

/** The options of each type. They are built on first use, because most clusters have no middleware. */
export function middlewareSchemas(): Readonly<Record<string, z.ZodMiniObject>> {
  schemas ??= createSchemas();
  return schemas;
}

/** A route is served without these types, because they neither restrict access nor change a request. */
export const ignoredMiddlewareTypes: readonly string[] = ["retry", "circuitBreaker", "contentType"];

export function readMiddleware(spec: unknown): Middleware | SpecProblem {
  const entries = Object.entries(isRecord(spec) ? spec : {}).filter(([, options]) => options !== null);
  const [type = "", value] = entries[0] ?? [];
  if (entries.length !== 1)
    return malformed(
      `a middleware needs exactly one type, and has ${entries.map(([name]) => name).join(" and ") || "none"}`,
    );
  if (ignoredMiddlewareTypes.includes(type)) return { type: "ignored", name: type };
  const schema = Object.hasOwn(middlewareSchemas(), type) ? middlewareSchemas()[type] : undefined;
  if (schema === undefined) return unsupported(`the type ${type} is not supported`);
  const read = readOptions(schema, value, type);
  if ("problem" in read) return read;
  // Safe cast: the options passed the schema of this type.
  const middleware = { type, options: read.options } as Middleware;
  if (middleware.type !== "forwardAuth") return middleware;
  const { insecureSkipVerify: _, ...tls } = middleware.options.tls ?? {};
  return isUnset(tls) ? middleware : unsupported("forwardAuth.tls supports only insecureSkipVerify");
}
