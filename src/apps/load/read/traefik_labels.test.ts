import { expect, test } from "bun:test";
import { ingressRoutes } from "../../../ingress/ingress_routes.ts";
import { routeFor } from "../../../ingress/objects.test_support.ts";
import { clusterWith } from "../../../ingress/traefik/objects.test_support.ts";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import { accessRestrictionTypes } from "../../../wherry_api/networking/access_restrictions.ts";
import type { DeployInput } from "../../model/deploy_input.ts";
import { ingressInFork, passwordSecretName } from "../fork/routes.ts";
import { readInThisProcess } from "../resolve_bundle.ts";

/** Traefik's keys in `labels` lack "traefik.http.". */
async function convert(labels: Record<string, string>, settings: Partial<DeployInput> = {}, more = {}) {
  const entries = Object.entries(labels).map(([key, value]) => [
    /^(coolify|caddy)/.test(key) ? key : `traefik.http.${key}`,
    value,
  ]);
  const services = {
    web: { image: "a", expose: [80], labels: Object.fromEntries(entries), ...more },
    Single_Sign: { image: "a" },
  };
  const files = new Map([["compose.yaml", { bytes: Buffer.from(JSON.stringify({ services })) }]]);
  const { objects, notes, ...read } = await readInThisProcess({ files, project: "shop", ...settings });
  const problem = read.problem ?? read.services?.[0]?.labelError;
  const all = objects.map(({ object }) => object);
  const { httpHosts, httpsHosts } = ingressRoutes(clusterWith(all), 0);
  const filtersAt = (path: string, host = "a.test") =>
    [httpHosts, httpsHosts].map((hosts) => {
      const route = routeFor(hosts, host, path);
      return route && (route.filters ?? []).flatMap(({ type }) => (type === "sanitizeRequest" ? [] : type)).join(" ");
    });
  const annotations = all.find(({ kind }) => kind === "Ingress")?.metadata?.annotations;
  return { all, problem, notes: textsOf(notes).join("\n"), filtersAt, annotations };
}

const host = "Host(`a.test`)";
const defined = {
  "middlewares.login.basicauth.users": "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=",
  "middlewares.up.redirectscheme.scheme": "https",
  "middlewares.zip.compress": "true",
  "middlewares.lan.ipwhitelist.sourcerange": "10.0.0.0/8, ::1",
  "middlewares.both.chain.middlewares": "lan,login@docker",
  "middlewares.frame.headers.framedeny": "true",
};
const router = (name: string, rule: string, middlewares: string, entrypoints = "") => ({
  ...Object.fromEntries(
    Object.entries(defined).filter(([key]) =>
      middlewares
        .replace("both", "both,lan,login")
        .split(",")
        .includes(key.split(".")[1] ?? ""),
    ),
  ),
  [`routers.${name}.rule`]: rule,
  [`routers.${name}.middlewares`]: middlewares,
  [`routers.${name}.entrypoints`]: entrypoints,
});
const upgrade = router("plain", host, "up", "web");

test.each<[string, Record<string, string>, Partial<DeployInput>, (string | undefined)[]]>([
  ["a chain", router("a", host, "zip,both"), {}, ["compress sources basicAuth", "compress sources basicAuth"]],
  [
    "a router for each scheme",
    { ...upgrade, ...router("a", host, "login", "websecure") },
    {},
    ["redirectScheme", "basicAuth"],
  ],
  ["a router for HTTPS", router("a", host, "login", "websecure"), {}, ["basicAuth", "basicAuth"]],
  [
    "a redirect of other paths",
    { ...upgrade, ...router("a", `${host} && Path(\`/a\`)`, "login", "websecure") },
    {},
    ["redirectScheme", undefined],
  ],
  [
    "--host for a router on HTTP",
    router("a", host, "login", "web"),
    { host: "web=a.test" },
    ["basicAuth", "basicAuth"],
  ],
  [
    "compression and Wherry's own redirect",
    { ...upgrade, ...router("a", host, "zip", "websecure") },
    {},
    ["compress", "compress"],
  ],
])("%s gives / these filters over HTTP and HTTPS", async (_, labels, settings, expected) => {
  expect((await convert(labels, settings)).filtersAt("/")).toEqual(expected);
});

test.each<[Record<string, string>, string]>([
  [{}, "the middleware m is not defined"],
  [{ "middlewares.m.digestauth.users": "a:b:c" }, "digestauth is not supported"],
  [{ "middlewares.m.basicauth.usersfile": "/users" }, "usersfile is not supported"],
  [{ "middlewares.m.basicauth.users": "ann" }, "USER:HASH"],
  [{ "middlewares.m.ipallowlist.sourcerange": "10.0.0.0/8,lan" }, '"lan", which is not an IP address'],
  [
    { "middlewares.m.ipallowlist.sourcerange": "::1", "middlewares.m.ipallowlist.ipstrategy.depth": "2" },
    "ipstrategy is not supported",
  ],
  [{ "middlewares.m.chain.middlewares": "m" }, "contains itself"],
  [{ "middlewares.m.__proto__.x": "y" }, "is not supported"],
  [{ "routers.a.middlewares": "", "routers.a.tls.options": "mtls@file" }, "tls.options is not supported"],
])("%j is refused with the cause", async (labels, message) => {
  const { annotations, problem } = await convert({ ...router("a", host, "m"), ...labels });
  expect([annotations, problem]).toEqual([undefined, expect.stringContaining(message)]);
});

test("observability.accessLogs=false turns the request log off", async () => {
  const { annotations } = await convert({ ...router("a", host, ""), "routers.a.observability.accessLogs": "false" });
  expect(annotations).toMatchObject({ "wherry.io/request-log": "off" });
});

test.each(["ruleSyntax", "tls.domains[0].main", "tls.domains[1].sans", "observability.accessLogs"])(
  "the router option %s is accepted",
  async (option) => {
    expect((await convert({ ...router("a", host, ""), [`routers.a.${option}`]: "x" })).problem).toBeUndefined();
  },
);

test.each<[string, string, string[], boolean]>([
  ["web-http", "b.test/", [], false],
  ["by-hand", "a.test/", [], true],
  ["web-http", "a.test/", ["a.test/admin"], true],
  ["by-hand", "a.test/", ["a.test/admin"], true],
  ["by-hand", "a.test/admin", ["a.test/admin"], false],
  ["by-hand", "b.test/", [], true],
])("beside the Ingress %s for %s, with %j deployed, labels are refused: %p", async (ingress, route, own, fails) => {
  const otherRoutes = [{ namespace: "shop", ingress, route }];
  const earlier = { routes: [], dataSources: [], copiedMounts: [], otherRoutes, ownRoutes: own };
  const { problem } = await convert(router("a", `${host} && PathPrefix(\`/admin\`)`, "m@file"), { earlier });
  expect(problem !== undefined).toBe(fails);
});

test.each([
  ["shop", "/", []],
  ["shop", "/other", ["NotServed"]],
  ["blog", "/", ["NotServed"]],
])("beside a newer Ingress in %s for %s, a stored closed route has the events %j", async (namespace, path, reasons) => {
  const { all, annotations } = await convert(router("a", host, "zip"));
  const routers = [{ hosts: ["a.test"], path: "/", middlewares: [], problem: "m@file is not defined" }];
  Object.assign(annotations ?? {}, {
    "wherry.io/routers": JSON.stringify({ routers, middlewares: { "closed@docker": {} } }),
    "traefik.ingress.kubernetes.io/router.middlewares": "closed@docker",
  });
  const paths = [{ path, pathType: "Prefix", backend: { service: { name: "web", port: { number: 80 } } } }];
  const metadata = { name: "z", namespace, creationTimestamp: "2099-01-01T00:00:00Z" };
  const exposed = { kind: "Ingress", metadata, spec: { rules: [{ host: "a.test", http: { paths } }] } };
  const { httpHosts, findings } = ingressRoutes(clusterWith([...all, exposed]), 0);
  expect(findings.flatMap((one) => (one.ingress.metadata.name === "z" ? [] : one.reason))).toEqual([...reasons]);
  expect(routeFor(httpHosts, "a.test", "/")?.key.includes("/z/")).toBe(reasons.length === 0);
});

test("--host cannot lead past a login", async () => {
  expect((await convert(router("a", host, "login"), { host: "web=b.test" })).problem).toContain(
    "bypass the middleware login",
  );
});

test.each([
  ["web-http", "a.test/", false],
  ["by-hand", "a.test/admin", false],
  ["by-hand", "a.test/", true],
])("beside the Ingress %s for %s, the labels get an Ingress: %p", async (ingress, route, isCreated) => {
  const earlier = {
    routes: [],
    dataSources: [],
    copiedMounts: [],
    otherRoutes: [{ namespace: "shop", ingress, route }],
  };
  const { annotations, notes } = await convert(router("a", `${host} && PathPrefix(\`/admin\`)`, "login"), { earlier });
  expect([annotations !== undefined, notes.includes(`wherry delete ingress ${ingress}`)]).toEqual([
    isCreated,
    !isCreated,
  ]);
});

test("a fork keeps the middlewares on its own domain, and its password replaces their login", async () => {
  const { all } = await convert({ ...router("a", host, "both"), ...router("b", "Host(`b.test`)", "") });
  const fork = { purpose: "fork" as const, isComplete: true, hosts: ["f.test"], domains: { "a.test": "f.test" } };
  const password = { kind: "Secret", metadata: { name: passwordSecretName }, data: { auth: btoa("fork:x") } };
  const ingress = ingressInFork(all.find(({ kind }) => kind === "Ingress") ?? {}, fork) ?? {};
  const route = routeFor(ingressRoutes(clusterWith([ingress, password]), 0).httpsHosts, "f.test", "/");
  expect(route?.filters?.map(({ type }) => type)).toEqual(["basicAuth", "sanitizeRequest", "sources"]);
});

test("an earlier release closes a route with middlewares, and the Ingress has no password hash", async () => {
  const { annotations } = await convert(router("a", host, "zip,login"));
  expect(annotations?.["traefik.ingress.kubernetes.io/router.middlewares"]).toBe("login@docker");
  expect(JSON.stringify(annotations)).not.toContain("{SHA}");
});

test.each([
  ["frame", []],
  ["frame,both", ["login", "allow-list"]],
])("the middlewares %s count as the restrictions %j", async (names, types) => {
  expect(accessRestrictionTypes((await convert(router("a", host, names))).annotations)).toEqual(types);
});

test("forwardAuth finds a service of the project, whose Service lists that port", async () => {
  const { all, annotations } = await convert({
    ...router("a", host, "m"),
    "middlewares.m.forwardauth.address": "http://Single_Sign:9091/verify",
  });
  expect(annotations?.["wherry.io/routers"]).toContain("http://single-sign:9091/verify");
  const service = all.find(({ kind, metadata }) => kind === "Service" && metadata?.name === "single-sign");
  expect(service).toMatchObject({ spec: { ports: [{ port: 9091 }] } });
});

const login = { "middlewares.login.basicauth.users": defined["middlewares.login.basicauth.users"] };

test.each<[Record<string, string>, RegExp]>([
  [login, /^basicAuth$/],
  [{ ...login, "middlewares.all.chain.middlewares": "login" }, /^basicAuth$/],
  [{ ...login, "coolify.traefik.middlewares": "login" }, /^basicAuth$/],
  [{ ...login, "routers.https-0-x.middlewares": "login" }, /^basicAuth$/],
  [{ "middlewares.sso.forwardauth.address": "http://web/verify" }, /^$/],
  [{ "coolify.traefik.middlewares": "sso@file" }, /sso@file is not defined/],
  [{ "routers.https-0-x.middlewares": "sso@file" }, /sso@file is not defined/],
  [{ "routers.x.entrypoints": "vpn" }, /entrypoints is not supported/],
  [{ "middlewares.m.digestauth.users": "a:b:c" }, /digestauth is not supported/],
  [{ "caddy_0.basicauth.ann": "x" }, /basicauth.ann is not supported/],
  [{ ...login, "routers.a.rule": host }, /no router uses the middleware login/],
])("%j is applied to a domain from a variable or --host, or is refused", async (labels, expected) => {
  const results = [
    await convert(labels, { host: "web=a.test" }),
    await convert(labels, { variables: { SERVICE_FQDN_WEB: "a.test" } }, { environment: ["SERVICE_FQDN_WEB_80"] }),
  ];
  for (const { problem, filtersAt } of results) expect(problem ?? filtersAt("/")[1]).toMatch(expected);
});

test("a listed restriction that no router gets is refused, also beside one that is in use", async () => {
  const labels = { ...login, ...router("a", host, "login") };
  expect((await convert({ ...labels, "coolify.traefik.middlewares": "vpn@file" })).problem).toContain("vpn");
  expect((await convert({ ...labels, "coolify.traefik.middlewares": "login" })).problem).toBeUndefined();
});

test("projects can share middlewares in a label_file, and use only some of them", async () => {
  const shared = Object.entries(defined).map(([key, value]) => `traefik.http.${key}=${value}`);
  const labels = { "traefik.http.routers.a.rule": host, "traefik.http.routers.a.middlewares": "login" };
  const services = { web: { image: "a", expose: [80], label_file: "shared", labels } };
  const files = new Map([["compose.yaml", { bytes: Buffer.from(JSON.stringify({ services })) }]]);
  expect((await readInThisProcess({ files, project: "shop" })).missingFiles).toEqual(["shared"]);
  files.set("shared", { bytes: Buffer.from(shared.join("\n")) });
  const { problem, filtersAt } = await convert({}, { files });
  expect([problem, filtersAt("/")[0]]).toEqual([undefined, "basicAuth"]);
});
