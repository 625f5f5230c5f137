/** Sends the same requests through Wherry and through nginx, and compares what the backend and the client receive. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import fc from "fast-check";
import { IngressBench, nginxIngress, type TestRequest, type TestResponse } from "../ingress_bench.test_support.ts";
import { encodePath, normalisePath, pathOf, percentDecoded } from "../request_path.ts";
import { request, services, sites } from "./generators.test_support.ts";
import { nginxBinary, type Site, usesRegex, withNginx } from "./nginx.test_support.ts";

let bench: IngressBench;
beforeAll(async () => {
  bench = await IngressBench.start(Object.fromEntries(services.map((service) => [service, 1])));
});
afterAll(() => bench.close());

const comparedRequestHeaders = /^(?:host|authorization|content-length|x-forwarded-(?:host|prefix|proto))$/;
const filterHeaders = (headers: TestResponse["headers"], names: RegExp) =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => names.test(name)));

function comparableResult({ status, headers, received }: TestResponse) {
  return {
    status,
    location: headers.location,
    cors: filterHeaders(headers, /^access-control-/),
    received: received && { ...received, headers: filterHeaders(received.headers, comparedRequestHeaders) },
  };
}

interface Case {
  readonly sites: readonly Site[];
  readonly request: TestRequest;
  readonly path: string | undefined;
  readonly ours: ReturnType<typeof comparableResult>;
  readonly theirs: ReturnType<typeof comparableResult>;
}

const canDenyWithStatus = ({ annotations }: Site, status: number) =>
  (status === 401 && "auth-type" in annotations) || (status === 403 && "allowlist-source-range" in annotations);
/**
 * Whether Wherry may also apply another route's access control to the request. That happens if the path is ambiguous,
 * or if a regular expression shadows the other route.
 */
const mayInheritAccessControl = ({ sites, request }: Case) =>
  /[\\;]|\/\/|\/\.|%(?:2[35ef]|3[bf]|5c)/i.test(pathOf(request.target)) || sites.some(({ path }) => path.includes("("));
const differsOnlyInLocation = ({ ours: wherry, theirs: nginx }: Case, normalise: (location: string) => string) =>
  Bun.deepEquals(
    { ...wherry, location: normalise(wherry.location ?? "") },
    { ...nginx, location: normalise(nginx.location ?? "") },
  );

const withPlainHost = (location: string) =>
  location.replace(/^http:\/\/shop\.test(?:\.|:8080)?\//i, "http://shop.test/");
const redirectsToDecodedPath = ({ annotations }: Site) =>
  Object.entries(annotations).some(([name, value]) =>
    (name.endsWith("-redirect") ? /\$uri/ : /:\/\/.*\$\d/).test(value),
  );

/** The intended differences from nginx. Each has a row in the table in docs/reference/ingress-nginx.md. */
const intendedDifferences: Readonly<Record<string, (testCase: Case) => boolean>> = {
  "access control of another route": (testCase) => {
    const { sites, ours: wherry, theirs: nginx } = testCase;
    if (!mayInheritAccessControl(testCase) || nginx.received === undefined) return false;
    if (wherry.received === undefined) return sites.some((site) => canDenyWithStatus(site, wherry.status));
    const { authorization, ...headers } = nginx.received.headers;
    const withoutPassword = { ...nginx, received: { ...nginx.received, headers } };
    return (
      sites.some((site) => canDenyWithStatus(site, 401)) &&
      authorization !== undefined &&
      Bun.deepEquals(wherry, withoutPassword)
    );
  },
  "rewrite to a parent directory": ({ ours: wherry, theirs: nginx }) =>
    wherry.status === 400 && /[/\\]\.\.(?:[/\\;]|$)/.test(percentDecoded(pathOf(nginx.received?.target ?? ""))),
  "Exact path on a host with regular expressions": ({ sites, path }) =>
    sites.some(usesRegex) && sites.some((site) => site.type === "Exact" && site.path === path),
  "Prefix with a trailing slash": ({ sites, path }) =>
    sites.some((site) => site.type === "Prefix" && site.path.toLowerCase() === `${path?.toLowerCase()}/`),
  "host and port in a redirect": (testCase) => differsOnlyInLocation(testCase, withPlainHost),
  "escapes in a redirect": (testCase) => {
    const { sites, path = "", ours: wherry, theirs: nginx } = testCase;
    if (!sites.some(redirectsToDecodedPath) || encodePath(path) === path) return false;
    // nginx copies a decoded line break into the Location header, which truncates the header. So the two locations
    // cannot be compared.
    if (/[\r\n]/.test(path)) return wherry.location !== undefined && wherry.status === nginx.status;
    return differsOnlyInLocation(testCase, (location) => percentDecoded(percentDecoded(withPlainHost(location))));
  },
};

test.skipIf(nginxBinary === undefined)(
  "Wherry and nginx agree on generated Ingresses and requests (needs nginx)",
  async () => {
    const tally = new Map<string, number>();
    const count = (outcome: string) => tally.set(outcome, (tally.get(outcome) ?? 0) + 1);
    const property = fc.asyncProperty(
      sites,
      fc.array(request, { maxLength: 40, size: "max" }),
      async (sites, requests) => {
        await bench.apply(
          ...sites.map(({ service, path, type, annotations }) =>
            nginxIngress(service, annotations, { paths: [{ path, type, to: service }] }),
          ),
        );
        await withNginx(
          sites,
          (service) => bench.portsOf(service)[0] ?? 0,
          async (sendToNginx) => {
            for (const request of requests) {
              const [wherry, nginx] = [
                comparableResult(await bench.send(request)),
                comparableResult(await sendToNginx(request)),
              ];
              const testCase = {
                sites,
                request,
                path: normalisePath(pathOf(request.target)),
                ours: wherry,
                theirs: nginx,
              };
              const sameOutcome = Bun.deepEquals(wherry, nginx) ? `same ${wherry.status}` : undefined;
              const outcome =
                sameOutcome ?? Object.entries(intendedDifferences).find(([, applies]) => applies(testCase))?.[0];
              if (outcome === undefined) expect({ request, ...wherry }).toEqual({ request, ...nginx });
              else count(outcome);
            }
          },
        );
      },
    );
    await fc.assert(property, { seed: 1, numRuns: 50 });
    if (process.env.FUZZ_FACTOR !== undefined) console.log(Object.fromEntries(tally));
    // Check that the generated requests reached backends, redirects and access checks. Otherwise the test proves
    // nothing.
    for (const status of [200, 204, 301, 302, 400, 401, 404]) expect(tally.get(`same ${status}`)).toBeGreaterThan(0);
  },
);
