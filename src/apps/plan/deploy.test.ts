import { expect, test } from "bun:test";
import {
  Cluster,
  claim,
  dropDeploymentRecords,
  planAfter,
  type ScenarioStep,
  secret,
  service,
  serviceWithVolumes,
  workload,
} from "../check/cluster.test_support.ts";
import { findProjectNamespace } from "../load/project/project_namespace.ts";

const serviceWithPort = (name: string, portMapping = "80:80", image = "app:1") =>
  service(name, `ports: ["${portMapping}"]`, image);
const serviceWithRoute = (name: string, extraFields = "") =>
  service(name, `expose: ["80"], labels: {traefik.http.routers.a.rule: "Host(\`shop.test\`)", ${extraFields}}`);
const composeFile = (...services: string[]) => ({ services: services.join(", ") });
const db = (name: string, extraFields = "") => service(name, `volumes: ["data:/data"], ${extraFields}`);

const dbWithStrategy = (image: string, type = "Recreate") => ({
  manifests: [workload("db").replace("app:1", image).replace("spec: {", `spec: {strategy: {type: ${type}}, `)],
});

/**
 * Each case has a title, a sequence of deploys, and the expected steps of the last plan. Steps that apply ClusterIP
 * Services, NetworkPolicies or PVCs are omitted. For a Compose service "web", "web-published" is its LoadBalancer
 * Service, "web-routes" its Ingress and "web-networks" its NetworkPolicy. A "close" step removes a Service's old port
 * before the new port opens.
 */
const cases: [string, ScenarioStep[], string[]][] = [
  ["a manifest's new image", [dbWithStrategy("app:1"), dbWithStrategy("app:2")], ["pull db", "apply db"]],
  [
    "a rolling update",
    [dbWithStrategy("app:1", "RollingUpdate"), dbWithStrategy("app:2", "RollingUpdate")],
    ["apply db"],
  ],
  ["a first deploy, which pulls nothing in advance", [composeFile(service("web"))], ["apply web"]],
  [
    "a service that moves to an inactive profile, which Compose keeps",
    [
      composeFile(service("web"), service("admin")),
      { ...composeFile(service("web"), service("admin", "profiles: [debug]")), prunes: true },
    ],
    ["apply web"],
  ],
  [
    "a removed port",
    [composeFile(serviceWithPort("web")), composeFile(service("web"))],
    ["delete web-published", "apply web"],
  ],
  [
    "a published port that is now bound to a specific host IP",
    [
      composeFile(serviceWithPort("web")),
      dropDeploymentRecords,
      composeFile(serviceWithPort("web", "127.0.0.1:81:80")),
    ],
    ["delete web-published", "apply web"],
  ],
  [
    "a port that moves to another service",
    [composeFile(serviceWithPort("web")), composeFile(serviceWithPort("gate"), serviceWithPort("web", "81:80"))],
    ["pull gate", "close web-published", "apply gate-published", "apply gate", "apply web", "apply web-published"],
  ],
  [
    "a new route to a service that declares no port",
    [composeFile(service("web")), composeFile(serviceWithRoute("web").replace('expose: ["80"], ', ""))],
    ["apply web", "apply web-routes"],
  ],
  [
    "a new port",
    [composeFile(service("web")), composeFile(serviceWithPort("web"))],
    ["apply web", "apply web-published"],
  ],
  [
    "a new route",
    [composeFile(service("web")), composeFile(serviceWithRoute("web"))],
    ["apply web", "apply web-routes"],
  ],
  [
    "a route that gets a middleware",
    [
      composeFile(serviceWithRoute("web")),
      composeFile(
        serviceWithRoute(
          "web",
          "traefik.http.routers.a.middlewares: x, traefik.http.middlewares.x.basicauth.users: 'a:b'",
        ),
      ),
    ],
    ["apply web-routes", "apply web"],
  ],
  [
    "a route of a renamed service",
    [composeFile(serviceWithRoute("web")), composeFile(serviceWithRoute("app"))],
    ["pull app", "delete web-routes", "apply app-routes", "apply app"],
  ],
  [
    "a renamed service",
    [composeFile(serviceWithPort("web")), { ...composeFile(serviceWithPort("app", "80:80", "app:2")), prunes: true }],
    [
      "pull app",
      "delete web-published",
      "delete web",
      "apply app-published",
      "apply app",
      "delete web",
      "delete web-networks",
    ],
  ],
  [
    "a new image",
    [composeFile(db("db")), composeFile(service("db", 'volumes: ["data:/data"]', "app:2"))],
    ["pull db", "apply db"],
  ],
  [
    "a service that becomes a Job",
    [composeFile(db("db")), composeFile(db("db", 'restart: "no"'))],
    ["delete db", "apply db"],
  ],
  [
    "a service that stops sharing another service's pod",
    [composeFile(service("vpn"), db("db", "network_mode: service:vpn")), composeFile(db("db"), service("vpn"))],
    ["delete vpn", "apply db", "apply vpn"],
  ],
  [
    "a service of an inactive profile",
    [
      composeFile(serviceWithPort("a"), service("b")),
      { ...composeFile(service("a", "profiles: [x]"), service("b")), prunes: true },
    ],
    ["apply b"],
  ],
  [
    "a service that is not selected",
    [
      composeFile(serviceWithPort("a"), service("b")),
      { ...composeFile(service("a"), service("b")), only: ({ name }) => name === "b" },
    ],
    ["apply b"],
  ],
  [
    "a service that switches to host networking",
    [composeFile(service("a")), composeFile(service("a", "network_mode: host"))],
    ["apply a", "delete a-networks"],
  ],
];

test.each(cases)("plans the steps for %s", async (_, history, expected) => {
  const steps = (await planAfter(history)).steps.flatMap((step) => {
    const { kind, name } = "target" in step ? step.target : step.manifest;
    const isShown = step.type !== "apply" || /Deployment|Job|Ingress/.test(kind.kind) || name.endsWith("-published");
    return isShown ? [`${step.type} ${name}`] : [];
  });
  expect(steps).toEqual(expected);
});

const path = "/api/v1/namespaces/shop/secrets/keys";
const pruneCases: [string, (cluster: Cluster) => void, string | undefined][] = [
  ["a Secret that this deployment created", () => {}, undefined],
  [
    "a Secret that another tool applied",
    (one) => one.put(path, one.objects.get(path) ?? {}, "kubectl"),
    "kubectl has applied it since",
  ],
  [
    "a Secret that a user deleted and re-created",
    (one) => {
      one.objects.delete(path);
      one.put(path, { metadata: { name: "keys" } });
    },
    "this deployment did not create it",
  ],
];

test.each(pruneCases)("decides whether to prune %s", async (_, change, reason) => {
  for (const owner of [{}, { source: "shop" }]) {
    const cluster = new Cluster();
    const { record } = await cluster.deploy({ ...owner, manifests: [secret("a: b"), claim("data"), workload("app")] });
    change(cluster);
    const { kept } = await cluster.deploy({
      ...owner,
      manifests: [workload("app")],
      prunes: true,
      previous: record?.objects,
    });
    expect(kept.map((one) => one.reason)).toEqual(["deleting it could delete data", ...(reason ? [reason] : [])]);
    expect(cluster.objects.has(path)).toBe(reason !== undefined);
  }
});

// A deployment record is a ConfigMap that describes an app's last deploy.
test("an unchanged deploy writes nothing, and reads nothing outside its namespace except the list of deployment records", async () => {
  const cluster = new Cluster();
  const version = {
    services: `${serviceWithVolumes("db", "data:/data", "./files:/files")}, ${serviceWithPort("web")}`,
    node: "n1",
  };
  await cluster.deploy(version);
  cluster.requests.length = 0;
  await cluster.deploy(version);
  const others = cluster.requests.filter(({ method, path }) => method !== "GET" || !path.includes("/namespaces/shop/"));
  expect(others.map((one) => one.path)).toEqual(["/api/v1/configmaps"]);
});

test("falls back to the live objects if the deployment record is corrupt or unreadable", async () => {
  const recordPath = "/api/v1/namespaces/shop/configmaps/wherry-project.shop";
  const faults: ScenarioStep[] = [
    (one) => one.put(recordPath, { ...one.objects.get(recordPath), data: { "record.json": "{" } }),
    (one) => Object.assign(one, { isForbidden: (request: { path: string }) => request.path.includes("configmaps") }),
  ];
  for (const fault of faults)
    expect((await planAfter([composeFile(db("db")), fault, composeFile(db("pg"))])).hazards).toMatchObject([
      { id: "writer:pg:db" },
    ]);
});

test("finds a project's namespace by its original name, with or without a deployment record", async () => {
  const cluster = new Cluster();
  await cluster.deploy({ ...composeFile(db("db")), name: "my_app", namespace: "default" });
  const findNamespaces = () => Promise.all(["my_app", "my-app"].map((name) => findProjectNamespace(cluster.api, name)));
  expect(await findNamespaces()).toEqual(["default", "my-app"]);
  cluster.dropRecords();
  expect(await findNamespaces()).toEqual(["default", "my-app"]);
  await cluster.deploy({ ...composeFile(db("db")), name: "my-app", namespace: "my-app" });
  expect(await findNamespaces()).toEqual(["default", "my-app"]);
});

test("a restored copy is not taken for the project's namespace", async () => {
  const cluster = new Cluster();
  await cluster.deploy({ ...composeFile(db("db")), namespace: "copy" });
  await expect(findProjectNamespace(cluster.api, "shop")).rejects.toThrow("already has objects in the namespace copy");
  cluster.put("/api/v1/namespaces/copy", { metadata: { name: "copy", annotations: { "wherry.io/copy-of": "shop" } } });
  expect(await findProjectNamespace(cluster.api, "shop")).toBe("shop");
});

test("does not throw on a field of the wrong type, leaving validation to the API server", async () => {
  const container = {
    name: "a",
    image: "a",
    ports: [{}],
    volumeMounts: [{ name: "v" }],
    envFrom: [{ secretRef: {} }],
    env: [{ valueFrom: { secretKeyRef: {} } }],
  };
  const volumes = [
    { name: "v", hostPath: { path: "/a", type: "" }, secret: { items: [{}] }, projected: { sources: [{}] } },
  ];
  const selector = { matchLabels: { a: "b" }, matchExpressions: [{ key: "a", operator: "In", values: ["b"] }] };
  const pod = { containers: [container], initContainers: [], imagePullSecrets: [{}], volumes, nodeSelector: {} };
  const objects = [
    { apiVersion: "apps/v1", kind: "Deployment", spec: { template: { metadata: { labels: { a: "b" } }, spec: pod } } },
    { apiVersion: "networking.k8s.io/v1", kind: "NetworkPolicy", spec: { podSelector: selector, ingress: [{}] } },
    { apiVersion: "v1", kind: "Service", spec: { type: "LoadBalancer", selector: { a: "b" }, ports: [{}] } },
  ].map((object) => ({ ...object, metadata: { name: "a" } }));
  const malformedVariants = (value: unknown): unknown[] => [
    ...[{ a: 1 }, 7, null],
    ...Object.entries(typeof value === "object" && value !== null ? value : {}).flatMap(([key, inner]) =>
      malformedVariants(inner).map((other) => Object.assign(structuredClone(value as object), { [key]: other })),
    ),
  ];
  const cluster = new Cluster();
  await cluster.deploy({ manifests: [...objects.map((one) => JSON.stringify(one)), secret("a: b")] });
  const bundle = await cluster.bundle({ manifests: objects.map((one) => JSON.stringify(one)) });
  const failures: string[] = [];
  for (const changed of bundle.manifests)
    for (const spec of malformedVariants(changed.object.spec)) {
      const manifests = bundle.manifests.map((one) =>
        one === changed ? { ...one, object: { ...one.object, spec } } : one,
      );
      await cluster
        .plan({ prunes: true }, { ...bundle, manifests })
        .catch((error: Error) => failures.push(error.stack?.split("\n", 2).join() ?? ""));
    }
  expect([...new Set(failures)]).toEqual([]);
}, 60_000);

test("a source lists and prunes a service that a commit moves to an inactive profile", async () => {
  const cluster = new Cluster();
  const { record } = await cluster.deploy({ ...composeFile(service("web"), service("admin")), source: "shop" });
  const files = composeFile(service("web"), service("admin", "profiles: [debug]"));
  const next = { ...files, source: "shop", previous: record?.objects };
  expect((await cluster.plan(next)).kept.map(({ object }) => object.kind)).toContain("Deployment");
  const { steps } = await cluster.plan({ ...next, prunes: true });
  expect(steps.flatMap((step) => (step.type === "delete" ? step.target.kind.kind : []))).toContain("Deployment");
});

test("a volume that two services share is applied once", async () => {
  const { steps } = await planAfter([composeFile(db("db"), db("backup"))]);
  expect(steps.filter((step) => step.type === "apply" && step.manifest.name === "data")).toHaveLength(1);
});
