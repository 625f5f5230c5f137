/** Sends the same requests through Wherry and through Traefik, and compares what the backend and the client receive. */
import { afterAll, expect, test } from "bun:test";
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { gunzipSync } from "node:zlib";
import * as fc from "fast-check";
import { ingressRoutes } from "../../../src/ingress/ingress_routes.ts";
import { stored } from "../../../src/ingress/objects.test_support.ts";
import { clusterWith } from "../../../src/ingress/traefik/objects.test_support.ts";
import type { EndpointSlice } from "../../../src/kinds/discovery/endpoint_slice.ts";
import { validateHttpState } from "../../../src/proxy/dataplane/control/http_validation.ts";
import { address, HttpFixture } from "../../../src/proxy/dataplane/http/ingress_proxy.test_support.ts";
import type { TestRequest } from "../../../src/proxy/dataplane/http/routing/ingress_fixture.test_support.ts";
import { siteArbitrary } from "./generators.ts";
import { traefikBinary, withTraefik } from "./real_traefik.ts";
import { type NamedSite, objectsOf, services, traefikConfiguration, withNames } from "./site_objects.ts";

const fixture = new HttpFixture();
const agent = new http.Agent({ keepAlive: true });
afterAll(() => {
  agent.destroy();
  return fixture.close();
});

const pick = (headers: http.IncomingHttpHeaders, names: RegExp) =>
  Object.fromEntries(
    Object.entries(headers)
      .filter(([name]) => names.test(name))
      .sort(),
  );
const requestHeaders = /^(host|authorization|x-(team|user|saw|login)|x-forwarded-(host|prefix|proto|uri|method))$/;
const responseHeaders =
  /^(location|set-cookie|content-encoding|access-control-.*|.*-policy|strict-.*|x-(served|backend|frame-options|content-type-options|xss-protection|saw))$/;

async function listen(handle: http.RequestListener): Promise<number> {
  const server = http.createServer(handle).listen(0, address);
  await once(server, "listening");
  fixture.addCleanup(() => server.close().closeAllConnections());
  return (server.address() as AddressInfo).port;
}

const startBackend = (service: string) =>
  listen(({ method, url, headers }, response) => {
    const echo = JSON.stringify({ service, method, url, headers: pick(headers, requestHeaders) });
    response.writeHead(200, {
      "content-type": "text/html",
      "x-backend": "yes",
      "x-echo": btoa(echo),
      "content-length": 2000,
    });
    response.end("page ".repeat(400));
  });

/** Reports what it was asked in X-Saw. */
const startLogin = () =>
  listen(({ method, url, headers }, response) => {
    const { host: _, ...seen } = pick(headers, requestHeaders);
    const status = { ok: 200, away: 302, broken: 500 }[`${headers["x-login"]}`] ?? 401;
    const own = {
      "x-saw": JSON.stringify([method, url, headers["x-forwarded-for"], seen]),
      "set-cookie": ["session=1", "other=2"],
    };
    response.writeHead(status, {
      ...own,
      "x-user": "ann",
      "content-type": "text/plain",
      ...(status === 302 && { location: "/sign-in" }),
    });
    response.end(status === 200 ? "" : "page of the login");
  });

async function resultOf(port: number, host: string, { method, target, headers }: TestRequest) {
  const request = http.request({ host: address, port, agent, method, path: target, headers: { ...headers, host } });
  const [response] = (await once(request.end(), "response")) as [http.IncomingMessage];
  const bytes = Buffer.concat(await Array.fromAsync(response));
  const { "x-echo": echo, vary = "", "www-authenticate": challenge, "content-encoding": encoding } = response.headers;
  const body = `${encoding === "gzip" ? gunzipSync(bytes) : bytes}`;
  const picked = pick(response.headers, responseHeaders);
  // Only a backend's response is compressed.
  if (echo === undefined) delete picked["content-encoding"];
  // Go adds this header to its own 404 page.
  if (response.statusCode === 404) delete picked["x-content-type-options"];
  picked["set-cookie"] &&= [...new Set(picked["set-cookie"])];
  if (picked.location) picked.location = `${picked.location}`.replace(/^http:\/\/(127\.0\.0\.1:\d+|login)\//, "LOGIN/");
  return {
    status: response.statusCode,
    headers: picked,
    variesByOrigin: vary.includes("Origin"),
    realm: /realm="(.*?)"/.exec(challenge ?? "")?.[1],
    body: body.startsWith("page") ? Bun.hash.crc32(body) : undefined,
    backend: echo === undefined ? undefined : JSON.parse(atob(`${echo}`)),
  };
}

type Result = Awaited<ReturnType<typeof resultOf>>;

/** The intended differences. Each has a row in docs/reference/traefik.md. */
function intendedDifference({ routers }: NamedSite, { target }: TestRequest, wherry: Result, traefik: Result) {
  if (wherry.backend === undefined)
    return /\/\.\.|\/\//.test(target) &&
      [401, 403, 404, 429, 302, 500].includes(wherry.status ?? 0) &&
      routers.length > 1
      ? "access control of another route"
      : undefined;
  const { "x-forwarded-prefix": _, "x-forwarded-uri": __, ...headers } = wherry.backend.headers;
  const isBare = routers.some(
    ({ service, middlewares }) => service === wherry.backend.service && middlewares.length === 0,
  );
  const cleaned = { ...wherry, backend: { ...wherry.backend, headers, url: traefik.backend?.url } };
  return isBare && wherry.backend.url === target && Bun.deepEquals(cleaned, traefik)
    ? "route without middlewares"
    : undefined;
}

function describeDifference(site: NamedSite, request: TestRequest, wherry: Result, traefik: Result): string {
  const lines = Object.entries({
    form: site.form,
    request,
    wherry,
    traefik,
    routers: site.routers,
    specs: site.middlewares,
  });
  return lines.map(([name, value]) => `${name}: ${JSON.stringify(value)}`).join("\n");
}

test.skipIf(traefikBinary === null)(
  "Wherry and Traefik agree on generated routers, middlewares and requests (needs traefik)",
  async () => {
    const ports: Record<string, number> = { login: await startLogin() };
    for (const service of services) ports[service] = await startBackend(service);
    const slices = (namespace: string, name: string) => [
      stored<EndpointSlice>({
        metadata: { namespace, name },
        addressType: "IPv4",
        ports: [{ name: "http", port: ports[name], protocol: "TCP" }],
        endpoints: [{ addresses: [address] }],
      }),
    ];
    const tally = new Map<string, number>();
    let siteCount = 0;
    // One Traefik serves many sites, because it is slow to start.
    const property = fc.asyncProperty(fc.array(siteArbitrary, { minLength: 40, maxLength: 40 }), async (generated) => {
      const sites = generated.map((site) => ({ ...withNames(site, `s${siteCount++}`), requests: site.requests }));
      const objects = (await Promise.all(sites.map(objectsOf))).flat();
      const { httpHosts: hosts, findings } = ingressRoutes({ ...clusterWith(objects), slices }, 0);
      expect(findings.filter(({ reason }) => reason === "NotServed").map(({ message }) => message)).toEqual([]);
      const state = validateHttpState(
        JSON.parse(JSON.stringify({ listeners: [{ port: 80, address, tls: false, hosts }], certificates: [] })),
        "state",
      );
      await fixture.ingressProxy.apply({ ...state, listeners: state.listeners.map((one) => ({ ...one, port: 0 })) })
        .opened;
      const [wherryPort = 0] = fixture.ingressProxy.boundPorts;
      const differences: string[] = [];
      await withTraefik({ ...traefikConfiguration(sites, `${address}:${ports.login}`), ports }, async (traefikPort) => {
        for (const { requests, ...site } of sites)
          for (const request of requests) {
            const [wherry, traefik] = await Promise.all([
              resultOf(wherryPort, site.host, request),
              resultOf(traefikPort, site.host, request),
            ]);
            const outcome = Bun.deepEquals(wherry, traefik)
              ? `same ${wherry.status}`
              : intendedDifference(site, request, wherry, traefik);
            if (outcome === undefined) differences.push(describeDifference(site, request, wherry, traefik));
            else tally.set(outcome, (tally.get(outcome) ?? 0) + 1);
            if (outcome === undefined) break;
            // The two may have counted this request differently.
            if (!outcome?.startsWith("same") && JSON.stringify(site).includes("rateLimit")) break;
          }
      });
      if (differences.length > 0) throw new Error(differences.join("\n\n"));
    });
    await fc.assert(property, { seed: 1, numRuns: 3, endOnFailure: true });
    if (process.env.FUZZ_FACTOR !== undefined) console.log(Object.fromEntries(tally));
    for (const status of [200, 301, 302, 307, 401, 403, 404, 429])
      expect(tally.get(`same ${status}`)).toBeGreaterThan(0);
  },
  600_000,
);
