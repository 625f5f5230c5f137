/** Sends the same requests through Wherry and through nginx, and compares what the backend and the client receive. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import * as fc from "fast-check";
import { IngressFixture, nginxIngress, type TestRequest, type TestResponse } from "../ingress_fixture.test_support.ts";
import { encodePath, normalisePath, pathOf, percentDecoded } from "../request_path.ts";
import { ingressesArbitrary, requestArbitrary, services } from "./generators.test_support.ts";
import { nginxBinary, type TestIngress, usesRegex, withNginx } from "./nginx.test_support.ts";

let fixture: IngressFixture;
beforeAll(async () => {
  fixture = await IngressFixture.start(Object.fromEntries(services.map((service) => [service, 1])));
});
afterAll(() => fixture.close());

const comparedRequestHeaders = /^(?:host|authorization|content-length|x-forwarded-(?:host|prefix|proto))$/;
const filterHeaders = (headers: TestResponse["headers"], names: RegExp) =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => names.test(name)));

function comparableResult({ status, headers, backendRequest }: TestResponse) {
  return {
    status,
    location: headers.location,
    cors: filterHeaders(headers, /^access-control-/),
    backendRequest: backendRequest && {
      ...backendRequest,
      headers: filterHeaders(backendRequest.headers, comparedRequestHeaders),
    },
  };
}

interface ComparisonCase {
  readonly ingresses: readonly TestIngress[];
  readonly request: TestRequest;
  readonly path: string | undefined;
  readonly wherry: ReturnType<typeof comparableResult>;
  readonly nginx: ReturnType<typeof comparableResult>;
}

const canDenyWithStatus = ({ annotations }: TestIngress, status: number) =>
  (status === 401 && "auth-type" in annotations) || (status === 403 && "allowlist-source-range" in annotations);
/**
 * Whether Wherry may apply the access control of a route that the request did not match. Wherry does so if the
 * request's path is ambiguous (for example, it contains "//" or "%2f"), or if a broad regular expression such as
 * `/(.*)` hides a protected route.
 */
const mayInheritAccessControl = ({ ingresses, request }: ComparisonCase) =>
  /[\\;]|\/\/|\/\.|%(?:2[35ef]|3[bf]|5c)/i.test(pathOf(request.target)) ||
  ingresses.some(({ path }) => path.includes("("));
const differsOnlyInLocation = ({ wherry, nginx }: ComparisonCase, normalise: (location: string) => string) =>
  Bun.deepEquals(
    { ...wherry, location: normalise(wherry.location ?? "") },
    { ...nginx, location: normalise(nginx.location ?? "") },
  );

const withCanonicalHost = (location: string) =>
  location.replace(/^http:\/\/shop\.test(?:\.|:8080)?\//i, "http://shop.test/");
const redirectsToDecodedPath = ({ annotations }: TestIngress) =>
  Object.entries(annotations).some(([name, value]) =>
    (name.endsWith("-redirect") ? /\$uri/ : /:\/\/.*\$\d/).test(value),
  );

/** The intended differences from nginx. Each has a row in the table in docs/kubernetes/reference/ingress-nginx.md. */
const intendedDifferences: Readonly<Record<string, (testCase: ComparisonCase) => boolean>> = {
  "access control of another route": (testCase) => {
    const { ingresses, wherry, nginx } = testCase;
    if (!mayInheritAccessControl(testCase) || nginx.backendRequest === undefined) return false;
    if (wherry.backendRequest === undefined)
      return ingresses.some((ingress) => canDenyWithStatus(ingress, wherry.status));
    const { authorization, ...headers } = nginx.backendRequest.headers;
    const nginxWithoutAuthorization = { ...nginx, backendRequest: { ...nginx.backendRequest, headers } };
    return (
      ingresses.some((ingress) => canDenyWithStatus(ingress, 401)) &&
      authorization !== undefined &&
      Bun.deepEquals(wherry, nginxWithoutAuthorization)
    );
  },
  "rewrite to a parent directory": ({ wherry, nginx }) =>
    wherry.status === 400 && /[/\\]\.\.(?:[/\\;]|$)/.test(percentDecoded(pathOf(nginx.backendRequest?.target ?? ""))),
  "Exact path on a host with regular expressions": ({ ingresses, path }) =>
    ingresses.some(usesRegex) && ingresses.some((ingress) => ingress.type === "Exact" && ingress.path === path),
  "Prefix with a trailing slash": ({ ingresses, path }) =>
    ingresses.some((ingress) => ingress.type === "Prefix" && ingress.path.toLowerCase() === `${path?.toLowerCase()}/`),
  "host and port in a redirect": (testCase) => differsOnlyInLocation(testCase, withCanonicalHost),
  "escapes in a redirect": (testCase) => {
    const { ingresses, path = "", wherry, nginx } = testCase;
    if (!ingresses.some(redirectsToDecodedPath) || encodePath(path) === path) return false;
    // nginx copies a decoded line break into the Location header, which truncates the header. So the two locations
    // cannot be compared.
    if (/[\r\n]/.test(path)) return wherry.location !== undefined && wherry.status === nginx.status;
    return differsOnlyInLocation(testCase, (location) => percentDecoded(percentDecoded(withCanonicalHost(location))));
  },
};

test.skipIf(nginxBinary === undefined)(
  "Wherry and nginx agree on generated Ingresses and requests (needs nginx)",
  async () => {
    const tally = new Map<string, number>();
    const count = (outcome: string) => tally.set(outcome, (tally.get(outcome) ?? 0) + 1);
    const property = fc.asyncProperty(
      ingressesArbitrary,
      fc.array(requestArbitrary, { maxLength: 40, size: "max" }),
      async (ingresses, requests) => {
        await fixture.apply(
          ...ingresses.map(({ service, path, type, annotations }) =>
            nginxIngress(service, annotations, { paths: [{ path, type, to: service }] }),
          ),
        );
        await withNginx(
          ingresses,
          (service) => fixture.portsOf(service)[0] ?? 0,
          async (sendToNginx) => {
            for (const request of requests) {
              const wherry = comparableResult(await fixture.send(request));
              const nginx = comparableResult(await sendToNginx(request));
              const testCase = {
                ingresses,
                request,
                path: normalisePath(pathOf(request.target)),
                wherry,
                nginx,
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
    // Require each of these statuses at least once. This shows that the generated requests exercised backends,
    // redirects and access checks.
    for (const status of [200, 204, 301, 302, 400, 401, 404]) expect(tally.get(`same ${status}`)).toBeGreaterThan(0);
  },
);
