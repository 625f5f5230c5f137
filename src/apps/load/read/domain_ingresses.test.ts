import { expect, test } from "bun:test";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { httpsRedirectOf } from "../../../wherry_api/networking/https_redirect.ts";
import type { DeployInput } from "../../model/deploy_input.ts";
import { readInThisProcess } from "../resolve_bundle.ts";

async function convert(settings: Partial<DeployInput>, labels: object = {}) {
  const services = {
    web: { image: "a", expose: [80], labels },
    api: { image: "a", expose: [3000, 4000] },
    admin: { image: "a", profiles: ["admin"] },
  };
  const files = new Map([["compose.yaml", { bytes: Buffer.from(JSON.stringify({ services })) }]]);
  const { objects, problem, notes } = await readInThisProcess({ files, project: "shop", ...settings });
  const routes = objects.flatMap(({ object }) =>
    listAt(object, "spec", "rules").map((rule) => {
      const host = String(fieldOf(rule, "host"));
      const annotations = object.metadata?.annotations ?? {};
      const option = (name: string) => annotations[`nginx.ingress.kubernetes.io/${name}`];
      const backend = fieldOf(listAt(rule, "http", "paths")[0], "backend", "service");
      const route = {
        backend: `${fieldOf(backend, "name")}:${fieldOf(backend, "port", "number")}`,
        https: httpsRedirectOf(annotations, host),
        tls: annotations["wherry.io/tls"],
        to: option("permanent-redirect"),
        allowed: option("allowlist-source-range"),
        certificate: fieldOf(listAt(object, "spec", "tls")[0], "secretName") ?? `${object.metadata?.name}-tls`,
      };
      return [host, route] as const;
    }),
  );
  return { problem, notes: textsOf(notes), routes: Object.fromEntries(routes) };
}

const host = "web=a.test";

test("each domain gets its backend and its own settings, and a service's domains share a certificate", async () => {
  const { routes } = await convert({
    host,
    domains: { "b.test": "", "c.test": "web:81", "api.test": "api:4000" },
    redirects: { "www.test": "a.test" },
    allowFrom: { "*": "::1", "b.test": "::2" },
  });
  const certificate = "web-routes-tls";
  expect(routes).toMatchObject({
    "a.test": { backend: "web-image-port:80", allowed: "::1", certificate, https: true },
    "b.test": { backend: "web-image-port:80", allowed: "::2", certificate, https: true },
    "c.test": { backend: "web:81", allowed: "::1" },
    "api.test": { backend: "api-image-port:80", allowed: "::1" },
    "www.test": { to: "https://a.test$request_uri", certificate },
  });
});

test.each<[Partial<DeployInput>, string]>([
  [{ domains: { "a.test": "" } }, "given twice"],
  [{ domains: { "b.test": "api:http" } }, "is not a number"],
  [{ domains: { "b.test": "shop" } }, "which the project does not have"],
  [{ redirects: { "a.test": "b.test" } }, "cannot both serve"],
  [{ redirects: { "b.test": "c.test" } }, "not a domain of the app"],
  [{ allowFrom: { "old.test": "::1" } }, "--allow-from old.test-"],
])("%j is rejected", async (settings, message) => {
  expect((await convert({ host, ...settings })).problem).toContain(message);
});

test("a domain of a disabled profile waits, with its settings", async () => {
  const { routes, notes } = await convert({ host, domains: { "b.test": "admin" }, allowFrom: { "b.test": "::1" } });
  expect([Object.keys(routes), notes.join()]).toEqual([["a.test"], expect.stringContaining("b.test is not served")]);
});

const router = (name: string, options: object) =>
  Object.fromEntries(
    Object.entries({ rule: "Host(`a.test`)", ...options }).map(([key, to]) => [
      `traefik.http.routers.${name}.${key}`,
      to,
    ]),
  );
const secure = router("secure", { entrypoints: "websecure", tls: "true" });
const redirecting = {
  "traefik.http.middlewares.up.redirectscheme.scheme": "https",
  ...router("plain", { entrypoints: "web", middlewares: "up@docker" }),
};
const caddy = { caddy: "a.test", "caddy.reverse_proxy": "{{upstreams 80}}" };
const earlier = { routes: [], dataSources: [], copiedMounts: [], plainHttpHosts: ["a.test"] };

test.each<[string, Partial<DeployInput>, object, boolean | undefined, boolean | undefined]>([
  ["--host", { host }, {}, true, undefined],
  ["--https-redirect", { host, httpsRedirect: "on" }, {}, true, true],
  ["--no-https-redirect", { httpsRedirect: "off" }, { ...secure, ...redirecting }, false, false],
  ["a protected domain", { host, allowFrom: { "*": "::1" } }, {}, true, true],
  ["Traefik's redirect", {}, { ...secure, ...redirecting }, true, undefined],
  ["Traefik's redirect alone", {}, redirecting, undefined, undefined],
  ["a Traefik router for HTTPS only", {}, secure, true, undefined],
  ["Traefik routers for both schemes", {}, { ...secure, ...router("plain", { entrypoints: "web" }) }, false, false],
  [
    "a Traefik router for HTTP on one path",
    {},
    { ...secure, ...router("hook", { rule: "Host(`a.test`) && PathPrefix(`/hook`)" }) },
    true,
    undefined,
  ],
  ["--host for a Traefik router without TLS", { host }, router("plain", {}), true, undefined],
  ["a Caddy site for both schemes", {}, { ...caddy, caddy: "https://a.test, http://a.test" }, false, false],
  ["a Caddy site after one on HTTP", {}, { ...caddy, caddy: "http://b.test a.test" }, undefined, undefined],
  ["a Caddy site before one on HTTPS", {}, { ...caddy, caddy: "b.test http://a.test" }, false, false],
  ["a Caddy site", {}, caddy, true, undefined],
  ["a Caddy site on HTTP", {}, { ...caddy, caddy: "http://a.test" }, undefined, undefined],
])(
  "the redirect to HTTPS of %s, on a new and on an existing domain",
  async (_, settings, labels, ofNew, ofExisting) => {
    const results = [await convert(settings, labels), await convert({ ...settings, earlier }, labels)];
    expect(results.map(({ routes, problem }) => problem ?? routes["a.test"]?.https)).toEqual([ofNew, ofExisting]);
  },
);

test.each<[object, string | undefined, string, string | undefined]>([
  [{ ...secure, ...redirecting }, "internal", "web-routes", "keeps serving HTTP"],
  [redirecting, undefined, "web-routes", "is not redirected"],
  [{ ...redirecting, ...router("other", { rule: "Host(`b.test`)" }) }, undefined, "web-routes", "is not redirected"],
  [
    { ...redirecting, ...router("plain", { rule: "Host(`b.test`)", middlewares: "up" }), ...secure },
    "internal",
    "web-routes-internal",
    undefined,
  ],
  [{ ...caddy, caddy: "http://b.test, a.test" }, undefined, "web-routes", "gets no certificate"],
  [{ ...caddy, caddy: "http://a.test, https://a.test" }, undefined, "web-routes", "gets no certificate"],
  [{ ...caddy, caddy: "b.test, http://a.test" }, "auto", "web-routes", "gets a certificate"],
  [{ ...caddy, caddy: "a.test, http://a.test" }, "auto", "web-routes", undefined],
  [secure, "internal", "web-routes", undefined],
])(
  "an existing domain keeps its TLS mode and its Ingress, and a note names an unmet label: %#",
  async (labels, tls, ingress, note) => {
    const { routes, notes } = await convert({ earlier }, labels);
    expect(routes["a.test"]).toMatchObject({ tls, certificate: `${ingress}-tls` });
    expect(notes.some((text) => text.includes("own CA"))).toBe(tls === "internal");
    expect(notes.filter((text) => text.includes("a.test") && !text.includes("own CA"))).toEqual(
      note ? [expect.stringContaining(`a.test ${note}`)] : [],
    );
  },
);
