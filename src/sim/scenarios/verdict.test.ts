/** Tests that `status`, `why` and alerts agree with what a visitor gets, for apps made of plain Kubernetes objects. */

import { expect } from "bun:test";
import { deployPath } from "../../apps/deploy/protocol/protocol.ts";
import type { Diagnosis } from "../../health/diagnosis/diagnosis.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { domainChecksPath } from "../../wherry_api/networking/checks.ts";
import { composeFile, service as composeService, image, projectDir, type Shop, scenario } from "./shop.test_support.ts";

const object = (apiVersion: string, kind: string, name: string, spec: object, annotations: object = {}) => ({
  apiVersion,
  kind,
  metadata: { name, annotations },
  spec,
});
const deployment = (name: string, script: string, container: object = {}) =>
  object("apps/v1", "Deployment", name, {
    selector: { matchLabels: { app: name } },
    template: {
      metadata: { labels: { app: name } },
      spec: { containers: [{ name: "app", image, command: `sim ${script}`.split(" "), ...container }] },
    },
  });
const service = (name: string, targetPort = 80, spec: object = {}) =>
  object("v1", "Service", name, { selector: { app: name }, ports: [{ port: 80, targetPort }], ...spec });
function ingress(name: string, annotations: object = {}, spec: object = {}, to = name) {
  const paths = [{ path: "/", pathType: "Prefix", backend: { service: { name: to, port: { number: 80 } } } }];
  const rules = [{ host: `${name}.test`, http: { paths } }];
  return object("networking.k8s.io/v1", "Ingress", name, { rules, ...spec }, annotations);
}
const gatewayVersion = "gateway.networking.k8s.io/v1";
const gateway = object(gatewayVersion, "Gateway", "g", {
  gatewayClassName: "wherry",
  listeners: [{ name: "http", port: 80, protocol: "HTTP" }],
});
const httpRoute = (name: string, parent: object = { name: "g" }, annotations: object = {}) =>
  object(
    gatewayVersion,
    "HTTPRoute",
    name,
    { parentRefs: [parent], hostnames: [`${name}.test`], rules: [{ backendRefs: [{ name, port: 80 }] }] },
    annotations,
  );
const ingressRoute = (name: string, middlewares: object[] = []) =>
  object("traefik.io/v1alpha1", "IngressRoute", name, {
    routes: [{ match: `Host(\`${name}.test\`)`, middlewares, services: [{ name, port: 80 }] }],
  });
const serves = "listen 0.0.0.0:80 200";
const fails = "listen 0.0.0.0:80 500";
const site = (name: string, script: string, route: object = ingress(name)) => [
  deployment(name, script),
  service(name),
  route,
];
const nginx = (name: string, value: string) => ({ [`nginx.ingress.kubernetes.io/${name}`]: value });

async function send(shop: Shop, items: readonly object[]) {
  const text = JSON.stringify({ apiVersion: "v1", kind: "List", items });
  await shop.cluster.writeProjectFiles(projectDir, { "a.json": text });
  return shop.run("create -f a.json");
}

async function create(shop: Shop, ...items: readonly object[]): Promise<void> {
  const { code, stderr } = await send(shop, items);
  expect(code, stderr).toBe(0);
}

async function status(shop: Shop) {
  const report: { apps: { name: string; health: string; reason?: string }[]; appProblems: Finding[] } = JSON.parse(
    (await shop.run("status -o json")).stdout,
  );
  const verdicts = report.apps.map(({ name, health, reason }) => [name, reason ? `${health}: ${reason}` : health]);
  return { verdicts: Object.fromEntries(verdicts), findings: report.appProblems };
}

const why = async (shop: Shop, name: string): Promise<Diagnosis> =>
  JSON.parse((await shop.run(`why deployment/${name} -o json`)).stdout);

/** Turns alerts on with the default waits. Returns the messages that the webhook receives. */
async function receiveAlerts(shop: Shop): Promise<string[]> {
  const messages: string[] = [];
  shop.cluster.node.internet = {
    async fetch(_url, init) {
      messages.push(String(init?.body));
      return new Response("ok");
    },
  };
  const settings = "to: [{webhook: 'https://hooks.example.com/a'}]\nignore: [NoBackup]";
  await create(shop, {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "wherry-alerts", namespace: "kube-system" },
    stringData: { "alerts.yaml": settings },
  });
  return messages;
}

scenario("status, why and the alert name the cause for each way of breaking a site", async (shop, cluster) => {
  const cases: Record<string, readonly [objects: readonly object[], cause: string]> = {
    mute: [site("mute", "sleep 9999000 listen 0.0.0.0:80 200"), "does not listen on port 80, or on any other port"],
    local: [site("local", "listen 127.0.0.1:80 200"), "listens on port 80 only at 127.0.0.1"],
    moved: [site("moved", "listen 0.0.0.0:3000 200"), "does not listen on port 80, but on port 3000"],
    ssh: [[deployment("ssh", "listen 0.0.0.0:22 0"), service("ssh", 22), ingress("ssh")], "port of SSH"],
    broken: [site("broken", fails), "broken.test answers with status 500"],
    bare: [[deployment("bare", serves), ingress("bare")], "the service bare, which does not exist"],
    classy: [site("classy", serves, ingress("classy", {}, { ingressClassName: "public" })), 'no IngressClass "public"'],
    twin: [
      site("twin", serves, { ...ingress("mute", {}, {}, "twin"), metadata: { name: "twin" } }),
      "Ingress default/mute has it",
    ],
    routed: [site("routed", fails, httpRoute("routed")), "routed.test answers with status 500"],
    traefik: [site("traefik", fails, ingressRoute("traefik")), "traefik.test answers with status 500"],
    refused: [
      site("refused", serves, httpRoute("refused", { name: "g", sectionName: "x" })),
      "HTTPRoute refused is refused",
    ],
    lost: [site("lost", serves, httpRoute("lost", { name: "gone" })), "the Gateway gone, which does not exist"],
  };
  const alerts = await receiveAlerts(shop);
  await create(shop, gateway, ...Object.values(cases).flatMap(([objects]) => objects));
  await cluster.sleep(5000);
  expect(Object.values((await status(shop)).verdicts)).not.toContain("healthy");
  await cluster.sleep(280_000);
  const { verdicts } = await status(shop);
  for (const [name, [, cause]] of Object.entries(cases)) {
    expect(verdicts[name]).toStartWith("down: ");
    expect(verdicts[name]).toContain(cause);
    expect((await why(shop, name)).causes.map(({ summary }) => summary)).toEqual([expect.stringContaining(cause)]);
    expect(alerts.join()).toContain(JSON.stringify(cause).slice(1, -1));
  }
  expect(await shop.mustRun("why broken")).toContain("Why: broken.test answers");
  expect(await shop.mustRun("get events")).toContain("ClassUnknown");
});

scenario(
  "healthy apps that look odd raise no alarm, also after a reboot, and get few requests",
  async (shop, cluster) => {
    const alerts = await receiveAlerts(shop);
    await create(
      shop,
      gateway,
      ...site("missing", "listen 0.0.0.0:80 404"),
      ...site("login", "listen 0.0.0.0:80 401", httpRoute("login")),
      ...site("private", serves, ingress("private", nginx("whitelist-source-range", "203.0.113.0/24"))),
      ...site("away", serves, ingress("away", nginx("permanent-redirect", "https://example.com"))),
      ...site("grpc", "listen 0.0.0.0:80 0", ingress("grpc", nginx("backend-protocol", "GRPC"))),
      ...site("off", fails, ingress("off", { "wherry.io/check": "off" })),
      ...site("pointed", serves, ingress("pointed", { "wherry.io/check": "/healthz" })),
      ...site("slow", `sleep 120000 ${serves}`),
      ...site("stopped", serves),
    );
    await shop.mustRun("scale deployment stopped --replicas 0");
    const expectNoAlarm = async () => {
      await cluster.sleep(115_000);
      const { verdicts, findings } = await status(shop);
      const { slow, stopped, ...others } = verdicts;
      expect([slow, stopped, new Set(Object.values(others)), findings]).toEqual([
        "starting",
        "stopped",
        new Set(["healthy"]),
        [],
      ]);
      await cluster.sleep(60_000);
      cluster.node.proxy.probes.length = 0;
      await cluster.sleep(120_000);
      const paths = cluster.node.proxy.probes.filter(({ host }) => host === "pointed.test").map(({ path }) => path);
      expect(new Set(paths)).toEqual(new Set(["/healthz"]));
      expect(paths.length).toBeLessThanOrEqual(2);
      expect((await status(shop)).verdicts.slow).toBe("healthy");
      expect(alerts).toEqual([]);
    };
    await expectNoAlarm();
    cluster.node.cutPower();
    cluster.node.docker.restart();
    await cluster.sleep(30_000);
    await cluster.start();
    await expectNoAlarm();
  },
);

scenario(
  "a site that goes down raises an alert within two minutes, also if no app has its domain",
  async (shop, cluster) => {
    const alerts = await receiveAlerts(shop);
    const expectAlert = async (text: string) => {
      await cluster.sleep(120_000);
      expect(alerts.at(-1)).toContain(text);
    };
    await create(shop, ...site("web", `${serves} sleep 200000 ${fails}`), ...site("old", serves));
    await cluster.sleep(200_000);
    await expectAlert("web.test answers with status 500");

    await create(shop, deployment("new", serves), service("new"));
    await shop.mustRun("delete deployment/old service/old");
    await expectAlert("old.test is not served: it leads to the service old, which does not exist");
    expect((await status(shop)).findings.map(({ id, about }) => `${id} ${about}`)).toEqual([
      "AppDown default/web",
      "DomainDown default/old",
    ]);
    expect((await why(shop, "new")).causes).toMatchObject([{ id: "ServiceMissing" }]);

    await create(shop, ...site("flaky", `${serves} sleep 30000 exit 1`));
    await cluster.sleep(30_000);
    await expectAlert("crashed with exit code 1");
  },
);

const holders = {
  "a host process": [[], "port 80 is in use by nginx (process 7)"],
  "a host port": [
    [deployment("other", serves, { ports: [{ containerPort: 80, hostPort: 80 }] })],
    "a host port of the pod other-",
  ],
  "a load balancer": [
    [deployment("other", serves), service("other", 80, { type: "LoadBalancer" })],
    "published by the service other",
  ],
} as const;

for (const [holder, [objects, message]] of Object.entries(holders))
  scenario(
    `if ${holder} has port 80, compose up fails, the app is down and its Ingress has no address`,
    async (shop, cluster) => {
      if (objects.length === 0) cluster.node.proxy.hostProcesses.set(80, "nginx (process 7)");
      else await create(shop, ...objects);
      await cluster.sleep(10_000);
      const labels = { "traefik.http.routers.web.rule": "Host(`web.test`)" };
      await cluster.writeProjectFiles(projectDir, composeFile(composeService("web", { expose: ["80"], labels })));
      expect(await shop.run("compose up -d")).toMatchObject({
        code: 1,
        stderr: expect.stringContaining(message),
      });
      expect((await status(shop)).verdicts.web).toMatch(/^down: web.test is not served: /);
      const address = () =>
        shop.mustRun("get ingress -n shop -o jsonpath={.items[*].status.loadBalancer.ingress[*].ip}");
      expect(await address()).toBe("");
      cluster.node.proxy.hostProcesses.clear();
      await shop.mustRun("delete deployment/other service/other --ignore-not-found");
      await cluster.sleep(60_000);
      expect([(await status(shop)).verdicts.web, await address()]).toEqual(["healthy", cluster.node.address]);
    },
  );

scenario(
  "another program's rules and failing requests are noticed, and a refused route fails a deploy",
  async (shop, cluster) => {
    const { proxy } = cluster.node;
    await create(shop, gateway, ...site("web", serves));
    await cluster.sleep(20_000);
    proxy.traffic = { requests: 20, failures: 15 };
    expect((await status(shop)).verdicts.web).toBe(
      "degraded: 15 of the last 20 requests to web.test failed with a 5xx status",
    );
    proxy.interceptedPorts.add(80);
    await cluster.sleep(2000);
    expect((await status(shop)).verdicts.web).toContain("another program answers on port 80");
    const files = [{ path: "a.yaml", text: JSON.stringify(httpRoute("web", { name: "g", sectionName: "x" })) }];
    const events = await cluster.post(`${deployPath}/apply`, { name: "a", namespace: "default", files });
    expect(events).toMatch(/no listener with that sectionName.*"isOk":false/s);
  },
);

scenario("a check needs a valid path, and never leaves its namespace", async (shop, cluster) => {
  for (const value of ["healthz", "https://a.test/", "//a.test", "/a b", "/a\r\nb: c", ""])
    for (const route of [
      ingress("a", { "wherry.io/check": value }),
      httpRoute("a", undefined, { "wherry.io/check": value }),
    ])
      expect((await send(shop, [route])).stderr).toContain("must be a path such as /healthz");

  await shop.mustRun("create namespace bank");
  const inBank = (item: { metadata: object }) => ({ ...item, metadata: { ...item.metadata, namespace: "bank" } });
  const alias = object("v1", "Service", "alias", { type: "ExternalName", externalName: "db.bank.svc.cluster.local" });
  await create(shop, ...[deployment("db", serves), service("db"), ingress("db")].map(inBank), alias, ingress("alias"));
  await cluster.sleep(20_000);
  await shop.mustRun("create rolebinding ann --clusterrole edit --user ann");
  const read = (namespace: string) => shop.run(`get --as ann --raw ${domainChecksPath}?namespace=${namespace}`);
  expect(JSON.parse((await read("default")).stdout).items).toMatchObject([
    { host: "alias.test", result: "notChecked" },
  ]);
  for (const namespace of ["bank", ""]) expect((await read(namespace)).stderr).toContain("forbidden");
  expect(cluster.node.proxy.probes).toEqual([]);
});
