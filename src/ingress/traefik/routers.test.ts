import { expect, test } from "bun:test";
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Secret } from "../../kinds/core/secret.ts";
import type { TraefikObject } from "../../kinds/traefik/objects.ts";
import { forkAnnotation, forkOfLabel } from "../../wherry_api/storage/fork.ts";
import { ingressTargets } from "../checks/ingress_targets.ts";
import { routesBySource } from "../checks/target.ts";
import { ingressRoutes } from "../ingress_routes.ts";
import { lostAccessControl } from "../lost_access_control.ts";
import { mergedState } from "../merged_state.ts";
import { ingressOf, nginxAnnotations, responseFor, routeFor, stored } from "../objects.test_support.ts";
import { secretDataFor, traefikUsers } from "../secret_uses.ts";
import { ingressesOfRoutes } from "./ingress_routes.ts";
import { clusterWith } from "./objects.test_support.ts";

const object = (kind: string, name: string, spec: object, namespace = "shop") => ({
  kind,
  metadata: { name, namespace },
  spec,
});
const rule = (match: string, to = "web", more: object = {}) => ({ match, services: [{ name: to, port: 80 }], ...more });
const route = (routes: object[], more: object = {}, namespace = "shop") =>
  object("IngressRoute", "site", { routes, ...more }, namespace);
const middlewaresKey = "traefik.ingress.kubernetes.io/router.middlewares";
const ingress = (annotations: Record<string, string>, path = "/admin", className = "traefik") => ({
  ...ingressOf("site", { annotations, className, paths: [{ host: "a.test", path, to: "admin" }] }),
  kind: "Ingress",
});
const allowList = { ipAllowList: { sourceRange: ["10.0.0.0/8"] } };
const traefikClass = object("IngressClass", "traefik", { controller: "traefik.io/ingress-controller" });
const open = rule("Host(`a.test`)");
const admin = "Host(`a.test`) && PathPrefix(`/admin`)";

function translate(...objects: { kind: string }[]) {
  const cluster = clusterWith(objects);
  const translated = ingressRoutes(cluster, 0);
  const routes = routesBySource(mergedState(translated, { listeners: [], certificates: [] }, true));
  return {
    ...translated,
    at: (path: string, host = "a.test") => responseFor(translated.httpHosts, host, path),
    messages: translated.findings.map(({ message }) => message).join("\n"),
    checks: ingressTargets({ ...cluster, translated, routes }).map(
      ({ domain, outcome }) => `${domain.route.kind} ${("cause" in outcome && outcome.cause) || "served"}`,
    ),
  };
}

test.each<[object | undefined, string]>([
  [undefined, "does not exist"],
  [{}, "exactly one type"],
  [{ ...allowList, compress: {} }, "exactly one type"],
  [{ plugin: { bouncer: {} } }, "the type plugin is not supported"],
  [{ digestAuth: { secret: "users" } }, "the type digestAuth"],
  [{ ipAllowList: { sourceRange: ["10.0.0.0/33"] } }, '"10.0.0.0/33", which is not an IP address'],
  [{ ipAllowList: { sourceRange: [] } }, "is empty"],
  [{ ipAllowList: { ...allowList.ipAllowList, ipStrategy: { depth: 1 } } }, "ipStrategy is not supported"],
  [{ basicAuth: { secret: "none" } }, 'Secret "none" does not exist'],
  [{ basicAuth: { secret: "other/users" } }, "not the name of a Secret"],
  [{ headers: { allowedHosts: ["b.test"] } }, "allowedHosts is not supported"],
  [{ forwardAuth: { address: "http://127.0.0.1:9000" } }, "loopback"],
  [{ forwardAuth: { address: "http://no-login" } }, 'no Service "no-login"'],
  [{ forwardAuth: { address: "https://login", tls: { caSecret: "ca" } } }, "only insecureSkipVerify"],
  [{ redirectRegex: { regex: "a)(b", replacement: "" } }, "regular expression"],
  [{ rateLimit: { average: 1, period: "soon" } }, "must be a duration"],
  [{ chain: { middlewares: [{ name: "guard" }] } }, "contains itself"],
  [{ chain: { middlewares: [{ name: "guard", namespace: "other" }] } }, "in another namespace"],
  [{ chain: { middlewares: [{ name: "login@file" }] } }, "not a Middleware object"],
])("the middleware %j closes only its route, and names itself", (spec, message) => {
  const middlewares = [
    object("Middleware", "guard", allowList, "other"),
    ...(spec ? [object("Middleware", "guard", spec)] : []),
  ];
  for (const routes of [
    [route([open, rule(admin, "web", { middlewares: [{ name: "guard" }] })])],
    [route([open]), ingress({ [middlewaresKey]: "shop-guard@kubernetescrd" })],
  ]) {
    const { at, messages, checks } = translate(...routes, ...middlewares);
    expect([at("/"), at("/admin"), at("/admin.php")]).toEqual(["web", "503", "503"]);
    expect(messages).toContain(message);
    expect(checks.join()).toContain("closed");
  }
});

test.each([
  [ingress({ [middlewaresKey]: "other-guard@kubernetescrd" })],
  [route([rule(admin, "web", { middlewares: [{ name: "guard", namespace: "other" }] })])],
  [route([rule(admin, "web", { middlewares: [{ name: "other-guard@kubernetescrd" }] })])],
  [route([{ match: admin, services: [{ name: "web", namespace: "other", port: 80 }] }])],
])("a reference to another namespace closes the route (%#)", (referrer) => {
  const { at, messages } = translate(referrer, object("Middleware", "guard", allowList, "other"));
  expect([at("/admin"), messages]).toEqual(["503", expect.stringContaining("in another namespace")]);
});

test.each<[object[], Record<string, string>]>([
  [
    [rule("(Host(`a.test`) || Host(`b.test`)) && (Path(`/x`) || PathPrefix(`/y`))")],
    { "/x": "web", "/x/": "404", "/yz": "web" },
  ],
  [[rule("Host(`b.test`, `A.test`)")], { "/": "web" }],
  [[open, rule(admin, "admin")], { "/": "web", "/admin": "admin" }],
  [[{ ...open, priority: 99 }, rule(admin, "admin")], { "/admin": "web" }],
  [[rule(admin), rule(admin, "admin", { priority: 99 })], { "/admin": "admin" }],
  [[open, rule("Host(`a.test`) && PathPrefix(`/docs/`)", "docs")], { "/docs": "web", "/docs/": "docs" }],
  [
    [open, rule("PathPrefix(`/dashboard`)", "admin"), rule("Path(`/x`)", "admin")],
    { "/dashboard": "admin", "/x": "web" },
  ],
  [[open, rule(`${admin} && ClientIP(\`10.0.0.1\`)`, "admin")], { "/": "web", "/admin": "503" }],
  [[open, rule("Host(`a.test`) && !PathPrefix(`/x`)", "admin")], { "/": "503" }],
  [[open, rule("Host(`a.test`) && PathPrefix(`/admin`", "admin")], { "/admin": "503" }],
  [
    [open, { match: admin, services: [{ name: "api@internal", kind: "TraefikService" }] }],
    { "/": "web", "/admin": "503" },
  ],
])("the routes %j serve %j", (routes, expected) => {
  const { at } = translate(route(routes));
  expect(Object.fromEntries(Object.keys(expected).map((path) => [path, at(path)]))).toEqual(expected);
});

test.each<[object, string, string]>([
  [{}, "web", "web"],
  [{ entryPoints: ["web"] }, "web", "404"],
  [{ entryPoints: ["websecure"] }, "308", "web"],
  [{ tls: {} }, "308", "web"],
  [{ entryPoints: ["vpn"] }, "503", "503"],
  [{ tls: { options: { name: "mtls" } } }, "503", "503"],
  [{ tls: { options: { name: "default" } } }, "308", "web"],
  [{ parentRefs: [{ name: "login" }] }, "503", "503"],
])("an IngressRoute with %j gives %s over HTTP and %s over HTTPS", (more, http, https) => {
  const { at, httpsHosts } = translate(route([open], more));
  expect([at("/"), responseFor(httpsHosts, "a.test", "/")]).toEqual([http, https]);
});

test("a priority does not remove the protection of annotations", () => {
  const guarded = ingress(nginxAnnotations({ "allowlist-source-range": "10.0.0.0/8" }));
  expect(translate(route([{ ...open, priority: 999 }]), guarded).at("/admin")).toBe("admin");
});

test("an IngressRoute cannot take a host or a path of another namespace, whatever its priority", () => {
  const owner = ingress({}, "/");
  const { at, checks, messages } = translate(
    owner,
    route([{ ...open, priority: 999 }, rule("PathPrefix(`/`)", "web", { priority: 999 })], {}, "other"),
  );
  expect([at("/"), checks.toSorted()]).toEqual([
    "admin",
    ["Ingress served", "IngressRoute refused", "IngressRoute served"],
  ]);
  expect(messages).toContain('namespace "shop"');
});

test("an IngressRoute of a fork serves only the fork's hosts, and asks no other namespace", () => {
  const record = JSON.stringify({ purpose: "fork", isComplete: true, hosts: ["b.test"] });
  const fork = stored<Namespace>({
    metadata: { name: "shop", labels: { [forkOfLabel]: "real" }, annotations: { [forkAnnotation]: record } },
  });
  const routes = [rule("Host(`a.test`) || Host(`b.test`) || Path(`/`)", "web", { middlewares: [{ name: "login" }] })];
  const ingresses = ingressesOfRoutes(
    [stored<TraefikObject>({ metadata: { name: "site" }, spec: { routes } })],
    [],
    () => fork,
  );
  const cluster = clusterWith([object("Middleware", "login", { forwardAuth: { address: "http://login.real.svc" } })]);
  const { httpHosts } = ingressRoutes({ ...cluster, ingresses, isFork: () => true }, 0);
  expect(["a.test", "b.test"].map((host) => responseFor(httpHosts, host, "/"))).toEqual(["404", "503"]);
});

test("once Traefik is installed, only what names Wherry's class is served, with its middlewares", () => {
  const own = ingress({ [middlewaresKey]: "shop-guard@kubernetescrd" }, "/admin", "wherry");
  const { at, httpHosts, findings } = translate(
    traefikClass,
    route([open]),
    own,
    object("Middleware", "guard", allowList),
  );
  expect([at("/"), findings]).toEqual(["404", []]);
  expect(routeFor(httpHosts, "a.test", "/admin")?.filters?.at(-1)).toMatchObject({ type: "sources" });
});

test.each<[Record<string, string>, string, boolean]>([
  [nginxAnnotations({ "auth-type": "basic" }), "traefik", true],
  [{ "ingress.kubernetes.io/whitelist-source-range": "10.0.0.0/8" }, "traefik", true],
  [nginxAnnotations({ "auth-type": "basic" }), "wherry", false],
  [nginxAnnotations({ "auth-type": "basic" }), "nginx", false],
  [nginxAnnotations({ "proxy-body-size": "1m" }), "traefik", false],
  [{ [middlewaresKey]: "shop-guard@kubernetescrd" }, "traefik", false],
])("an Ingress with %j and the class %s loses access control to Traefik: %p", (annotations, className, isLost) => {
  const { classes } = clusterWith([traefikClass]);
  expect(lostAccessControl(ingress(annotations, "/", className), classes) !== undefined).toBe(isLost);
});

test("an agent gets only the hashes of a login's Secret, and reads the same users from them", () => {
  const secretOf = (type: string, data: Record<string, string>) =>
    stored<Secret>({ metadata: { name: "users" }, type, data });
  const login = secretOf("kubernetes.io/basic-auth", { username: btoa("ann"), password: btoa("secret") });
  const forAgent = { ...login, data: secretDataFor("traefik-users", login) };
  expect([traefikUsers(forAgent), traefikUsers(login)]).toEqual(
    Array(2).fill(["ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="]),
  );
  expect(secretDataFor("traefik-users", secretOf("Opaque", { url: btoa("postgres://ann:secret@db") }))).toEqual({});
});
