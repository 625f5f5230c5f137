import { expect, test } from "bun:test";
import "yaml";
import "../../../server/api/deploy_route.ts";
import "../../load/read/read.ts";
import { bodyChunks } from "../../../env/http.ts";
import { SimulatedNode } from "../../../sim/node.ts";
import { type Simulation, simulate } from "../../../sim/simulation.ts";
import type { ApplyEvent, DeployRequest, PreviewResponse } from "../protocol/protocol.ts";

const secretsPath = "/api/v1/namespaces/shop/secrets";
const deploymentsPath = (namespace: string) => `/apis/apps/v1/namespaces/${namespace}/deployments`;
const requestWithFile = (text: string, overrides: Partial<DeployRequest> = {}) => ({
  files: [{ path: "app.yaml", text }],
  ...overrides,
});

async function startCluster(sim: Simulation) {
  const { clock } = sim;
  const node = new SimulatedNode(sim, { flags: ["--audit-policy-file", "/audit.yaml"] });
  const policy = "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata, users: [ann]}]}";
  await clock.complete(node.disk.writeFileAtomic("/audit.yaml", Buffer.from(policy)), 1000);
  await clock.complete(node.start(), 10_000);
  await clock.complete(node.server.ready, 60_000);
  const token = new TextDecoder().decode(await node.disk.readFile("/var/lib/wherry/pki/admin.token")).trim();
  const send = (path: string, body?: unknown, headers: Record<string, string> = {}, method = "POST") => {
    const request = new Request(`https://boat:6443${path}`, {
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json", ...headers },
      ...(body === undefined ? {} : { method, body: JSON.stringify(body) }),
    });
    return clock.complete(node.http.fetch(6443, request), 60_000);
  };
  const impersonationHeaders = (user: string | undefined) => (user === undefined ? {} : { "impersonate-user": user });
  const apply = async (request: DeployRequest, user?: string) => {
    const response = await send("/wherry/v1/deploy/apply", request, impersonationHeaders(user));
    const lines = (await clock.complete(response.text(), 600_000)).split("\n").filter(Boolean);
    return lines
      .filter((line) => !line.includes('"type":"progress"'))
      .map((line) => {
        const event: ApplyEvent = JSON.parse(line);
        if (event.type === "done") return event.isOk ? "ok" : "failed";
        return event.type === "object"
          ? `${event.action} ${event.object.kind}/${event.object.name}`
          : `${event.type}: ${"text" in event ? event.text : ""}`;
      });
  };
  const preview = async (request: DeployRequest, user?: string) => {
    const response = await send("/wherry/v1/deploy/preview", request, impersonationHeaders(user));
    const body = (await response.json()) as PreviewResponse;
    const changed = body.preview?.changes.filter(({ action }) => action !== "unchanged") ?? [];
    return { ...body, changed: changed.map(({ action, object }) => `${action} ${object.kind}/${object.name}`) };
  };
  const listNames = async (path: string) => {
    const { items } = (await (await send(path)).json()) as { items: { metadata: { name: string } }[] };
    return items.map(({ metadata }) => metadata.name);
  };
  const auditLog = async () => {
    await clock.advance(5000);
    const text = Buffer.from(await node.disk.readFile("/var/lib/wherry/audit/audit.log")).toString();
    return text
      .trim()
      .split("\n")
      .map((line): unknown => JSON.parse(line));
  };
  return { send, apply, preview, listNames, auditLog };
}

const shopComposeFile = (image: string, extra = "") => `
name: shop
services:
  web: {image: "${image}", depends_on: [db]}
  db: {image: "nginx:1", volumes: ["data:/data"]}
${extra}
volumes: {data: }
`;

test("previews, applies and updates a Compose project", async () => {
  await simulate(1, async (sim) => {
    const { apply, preview, listNames, send } = await startCluster(sim);
    const first = requestWithFile(shopComposeFile("nginx:1", '  old: {image: "nginx:1"}'));
    const planned = await preview(first);
    expect(planned.preview).toMatchObject({ namespace: "shop", problems: [] });
    expect(planned.changed).toContain("create Namespace/shop");
    expect(await listNames("/api/v1/namespaces")).not.toContain("shop");

    const events = await apply(first);
    expect(events.filter((line) => /Namespace|Deployment|^ok|^error/.test(line))).toEqual([
      "created Namespace/shop",
      "created Deployment/db",
      "created Deployment/web",
      "created Deployment/old",
      "ok",
    ]);
    expect(await listNames(secretsPath)).toEqual(["wherry-project.shop.release-1"]);
    expect((await preview(first)).changed).toEqual([]);

    const second = await preview(requestWithFile(shopComposeFile("nginx:2")));
    expect(second.changed).toContain("orphan Deployment/old");
    expect(second.preview?.changes.find(({ action }) => action === "change")?.fields).toEqual([
      { path: "spec.template.spec.containers[web].image", before: "nginx:1", after: "nginx:2" },
    ]);
    expect(await apply(requestWithFile(shopComposeFile("nginx:2")))).toContain("configured Deployment/web");
    expect(await listNames(deploymentsPath("shop"))).toEqual(["db", "old", "web"]);

    const withModeVariable = requestWithFile(
      shopComposeFile("nginx:2", '  old: {image: "nginx:1", environment: [MODE=live]}'),
    );
    await apply(withModeVariable);
    const value = { name: "MODE", valueFrom: { secretKeyRef: { name: "other", key: "MODE" } } };
    const patch = [{ op: "replace", path: "/spec/template/spec/containers/0/env/0", value }];
    const patched = await send(
      `${deploymentsPath("shop")}/old`,
      patch,
      { "content-type": "application/json-patch+json" },
      "PATCH",
    );
    expect(patched.status).toBe(200);
    expect(await apply(withModeVariable)).toEqual(expect.arrayContaining(["configured Deployment/old", "ok"]));
  });
});

test("a redeploy reuses the project's namespace, replaces a changed Job and refuses to drop data", async () => {
  await simulate(2, async (sim) => {
    const { apply, preview } = await startCluster(sim);
    const composeText = (argument: string) =>
      `name: shop\nservices:\n  init: {image: "nginx:1", command: [sim, print, ${argument}, exit, "0"], restart: "no"}\n  web: {image: "nginx:1", depends_on: {init: {condition: service_completed_successfully}}}`;
    expect(await apply(requestWithFile(composeText("one"), { namespace: "default" }))).toContain("created Job/init");
    const { changed, preview: planned } = await preview(requestWithFile(composeText("two")));
    expect(planned).toMatchObject({ namespace: "default", problems: [] });
    expect(changed).toEqual(["replace Job/init"]);

    const projectWithVolume = (volume: string) =>
      requestWithFile(
        `name: db\nservices: {db: {image: "nginx:1", volumes: ["data:/data"]}}\nvolumes: {data: ${volume}}`,
      );
    expect(await apply(projectWithVolume("{driver_opts: {o: bind, device: /srv/db/data}}"))).toContain(
      "created Deployment/db",
    );
    const withRelativeBindMount = requestWithFile(
      'name: db\nservices: {db: {image: "nginx:1", volumes: ["./data:/data"]}}',
    );
    expect((await apply(withRelativeBindMount))[0]).toContain(
      "db uses /srv/db/data on its server at /data, and would start with an empty volume",
    );
  });
});

test("a redeploy does not switch namespaces or detach a service from its data", async () => {
  await simulate(5, async (sim) => {
    const { apply } = await startCluster(sim);
    const project = (db: string, volume: string, extra = {}) =>
      requestWithFile(
        `name: shop\nservices:\n  vpn: {image: "nginx:1"}\n  db: {image: "nginx:1", volumes: ["data:/data"], ${db}}\nvolumes: {data: ${volume}}`,
        extra,
      );
    const sharedNetworkMode = 'network_mode: "service:vpn"';
    const target = { namespace: "tenant" };
    expect((await apply(project(sharedNetworkMode, "", target))).at(-1)).toBe("ok");
    expect((await apply(project(sharedNetworkMode, "")))[0]).toContain("already has objects in the namespace tenant");
    expect((await apply(project(sharedNetworkMode, "{external: {name: pg}}", target)))[0]).toContain(
      "the claim pg does not exist, and vpn now uses data",
    );
    const eventsAfterLeavingVpnPod = (await apply(project("", "", target))).filter((line) =>
      /Deployment|^ok/.test(line),
    );
    expect(eventsAfterLeavingVpnPod).toEqual([
      "deleted Deployment/vpn",
      "created Deployment/vpn",
      "created Deployment/db",
      "ok",
    ]);
  });
});

const secret = (value: string) => `{apiVersion: v1, kind: Secret, metadata: {name: key}, stringData: {key: ${value}}}`;
const configMap = (name: string) => `{apiVersion: v1, kind: ConfigMap, metadata: {name: ${name}}}`;

test("applies manifests after their prerequisites, and masks Secrets in the preview", async () => {
  await simulate(3, async (sim) => {
    const { apply, preview } = await startCluster(sim);
    const documents = [
      "{apiVersion: example.com/v1, kind: Boat, metadata: {name: skiff}}",
      `{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {serviceAccountName: crew, priorityClassName: high, containers: [{name: c, image: "nginx:1"}]}}`,
      "{apiVersion: v1, kind: ServiceAccount, metadata: {name: crew, resourceVersion: '7', uid: exported}}",
      "{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 5}",
      `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: boats.example.com}, spec: {group: example.com, scope: Namespaced, names: {kind: Boat, plural: boats}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}`,
      secret("hunter2"),
    ];
    const target = { name: "boats", namespace: "shop" };
    const first = requestWithFile(documents.join("\n---\n"), target);
    const planned = await preview(first);
    expect(planned.preview?.problems).toEqual([]);
    expect(JSON.stringify(planned)).not.toContain("hunter2");
    expect((await apply(first)).filter((line) => !line.startsWith("note")).slice(-4)).toEqual([
      "created Boat/skiff",
      "created Pod/p",
      "created Secret/key",
      "ok",
    ]);
    expect((await preview(first)).changed).toEqual([]);

    const second = await preview(requestWithFile(secret("swordfish"), target));
    expect(second.preview?.changes[0]?.fields).toEqual([{ path: "data.key", before: "***", after: "***" }]);
    expect(second.changed).toContain("orphan Boat/skiff");
    const mistyped = await preview(requestWithFile(secret("swordfish, port: 5432"), target));
    expect(mistyped.preview?.problems).toEqual([expect.stringContaining("a value has the wrong type")]);
    expect(JSON.stringify(mistyped)).not.toContain("swordfish");
  });
});

test("reports an invalid object or a missing permission without changing anything", async () => {
  await simulate(4, async (sim) => {
    const { apply, preview, listNames, send, auditLog } = await startCluster(sim);
    const service = "apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec:\n  ports:\n  - port: 99999\n";
    const invalid = requestWithFile(`${configMap("a")}\n---\n${service}`, { namespace: "shop" });
    expect((await apply(invalid))[0]).toContain("app.yaml, line 8: Service web: spec.ports[0].port: Invalid value");
    expect((await preview(requestWithFile(service.replace("ports", "prots")))).preview?.problems).toEqual([
      "app.yaml, line 5: Service web: unknown field spec.prots. Check its spelling and indentation",
    ]);
    expect(await listNames("/api/v1/namespaces")).not.toContain("shop");

    const role = `{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: ann}, rules: [{apiGroups: [""], resources: [configmaps], verbs: ["*"]}, {apiGroups: [""], resources: [secrets], verbs: [get]}]}`;
    const binding = `{apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: {name: ann}, roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ann}, subjects: [{kind: User, name: ann}]}`;
    expect((await apply(requestWithFile(`${binding}\n---\n${role}`))).at(-1)).toBe("ok");
    expect(await apply(requestWithFile(`${configMap("a")}\n---\n${secret("x")}`), "ann")).toEqual([
      "error: nothing was changed, because you do not have the right to create secrets in the namespace default. Ask an administrator for it",
      "failed",
    ]);
    expect(await listNames("/api/v1/namespaces/default/configmaps")).not.toContain("a");
    expect((await apply(requestWithFile(shopComposeFile("nginx:1")), "ann")).at(-1)).toBe("failed");
    expect(await listNames("/api/v1/namespaces")).not.toContain("shop");
    expect(await apply(requestWithFile(configMap("a")), "ann")).toEqual(["created ConfigMap/a", "ok"]);
    expect((await auditLog()).at(-2)).toMatchObject({
      verb: "create",
      user: { username: "ann" },
      objectRef: { resource: "configmaps" },
      responseStatus: { code: 201 },
    });
    expect(await (await send("/api/v1/namespaces/default/configmaps/a")).json()).toMatchObject({
      metadata: { managedFields: [{ manager: "ann (console)" }] },
    });

    const previewStatusCode = async (headers: Record<string, string>, body: unknown = invalid) =>
      (await send("/wherry/v1/deploy/preview", body, headers)).status;
    expect(
      await previewStatusCode({ "impersonate-user": "system:node:boat", "impersonate-group": "system:nodes" }),
    ).toBe(403);
    expect(await previewStatusCode({ "impersonate-user": "system:anonymous" })).toBe(403);
    expect(await previewStatusCode({ authorization: "Bearer wrong" })).toBe(401);
    expect(await previewStatusCode({}, { files: [{ path: "a" }] })).toBe(400);
    expect(await previewStatusCode({}, requestWithFile("#".repeat(1_000_000)))).toBe(413);
  });
});

test("rejects a TLS mode without a domain, and changes nothing", async () => {
  await simulate(1, async (sim) => {
    const { apply, listNames } = await startCluster(sim);
    const dockerfileApp = { files: [{ path: "Dockerfile", text: "FROM nginx:1" }], name: "shop" };
    const manifests = requestWithFile(configMap("a"), { namespace: "shop" });
    for (const [request, message] of [
      [requestWithFile(shopComposeFile("nginx:1")), "applies only to a domain"],
      [dockerfileApp, "applies only to a domain"],
      [manifests, "cannot be added to manifests"],
    ] as const)
      expect(await apply({ ...request, tls: "internal" })).toEqual([expect.stringContaining(message), "failed"]);
    expect(await listNames("/api/v1/namespaces")).not.toContain("shop");
  });
});

test("deletes a newly created namespace if admission rejects an object in it", async () => {
  await simulate(5, async (sim) => {
    const { apply, listNames } = await startCluster(sim);
    const namespace = `{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {pod-security.kubernetes.io/enforce: restricted}}}`;
    const pod = `{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c, image: "nginx:1"}]}}`;
    const events = await apply(
      requestWithFile([configMap("a"), pod, namespace].join("\n---\n"), { namespace: "shop" }),
    );
    expect(events).toEqual([expect.stringMatching(/^error: nothing was changed.*violates PodSecurity/), "failed"]);
    await sim.clock.advance(30_000);
    expect(await listNames("/api/v1/namespaces")).not.toContain("shop");
  });
});

test("continues an apply after the client disconnects, and limits concurrent applies per user", async () => {
  await simulate(6, async (sim) => {
    const { send, listNames } = await startCluster(sim);
    const statuses: number[] = [];
    for (const name of ["a", "b", "c", "d"]) {
      const response = await send("/wherry/v1/deploy/apply", requestWithFile(shopComposeFile("nginx:1"), { name }));
      statuses.push(response.status);
      for await (const _ of bodyChunks(response.body)) break;
    }
    expect(statuses).toEqual([200, 200, 200, 429]);
    await sim.clock.advance(20_000);
    expect(await listNames(deploymentsPath("c"))).toEqual(["db", "web"]);
  });
});

test("keeps generated variables stable across previews, redeploys and removals", async () => {
  await simulate(7, async (sim) => {
    const { apply, preview, listNames, send } = await startCluster(sim);
    const projectWithImage = (image: string, overrides: Partial<DeployRequest> = {}) =>
      requestWithFile(
        `name: shop\nservices: {db: {image: "${image}", volumes: ["data:/data"], environment: [PASSWORD=$SERVICE_PASSWORD_DB]}}`,
        overrides,
      );
    const runSuccessfully = async (action: string, extra = {}) => {
      const response = await send(`/wherry/v1/deploy/${action}`, { namespace: "shop", project: "shop", ...extra });
      expect(await sim.clock.complete(response.text(), 600_000)).toContain('{"type":"done","isOk":true}');
    };
    const { digest } = (await preview(projectWithImage("nginx:1"))).preview ?? {};
    expect((await apply(projectWithImage("nginx:1", { digest }))).at(-1)).toBe("ok");
    const created = await listNames(secretsPath);
    expect(created).toContain("wherry-generated-shop");
    expect((await preview(projectWithImage("nginx:2"))).changed).toEqual(["change Deployment/db"]);
    expect(await apply(projectWithImage("nginx:1", { recreate: true }))).toContain("configured Deployment/db");
    await runSuccessfully("stop");
    expect(await listNames("/api/v1/namespaces/shop/pods")).toEqual([]);
    await runSuccessfully("start");

    // The releases and the generated password stay, because the volume does.
    await runSuccessfully("remove", { forgets: true });
    expect(await listNames(secretsPath)).toEqual(
      expect.arrayContaining(["wherry-generated-shop", expect.stringContaining("release")]),
    );
    expect((await apply(projectWithImage("nginx:1"))).at(-1)).toBe("ok");
    expect(await listNames(secretsPath)).toEqual(expect.arrayContaining(created));
    for (const action of ["preview-removal", "remove"]) {
      const request = { namespace: "shop", project: "shop" };
      const response = await send(`/wherry/v1/deploy/${action}`, request, { "impersonate-user": "ann" });
      expect(await sim.clock.complete(response.text(), 600_000)).toContain("do not have the right to list");
    }
    await runSuccessfully("remove", { forgets: true, volumes: true });
    await runSuccessfully("remove", { forgets: true, volumes: true });
    expect([await listNames(secretsPath), await listNames(deploymentsPath("shop"))]).toEqual([
      ["wherry-generated-shop"],
      [],
    ]);

    await apply(
      requestWithFile('name: shop\nservices: {web: {image: "nginx:1", environment: [KEY=$SERVICE_PASSWORD_DB]}}'),
    );
    await runSuccessfully("remove", { forgets: true, volumes: true });
    expect(await listNames(secretsPath)).toEqual([]);
  });
});

test("after a service is renamed, start skips the old name, and later deploys keep the project's stored files and password", async () => {
  await simulate(8, async (sim) => {
    const { apply, listNames, send } = await startCluster(sim);
    const project = (service: string, variables: Record<string, string> = { SERVICE_PASSWORD_DB: "mine" }) =>
      requestWithFile(
        `name: shop\nservices: {${service}: {image: "nginx:1", volumes: ["data:/data"], environment: [PASSWORD=$SERVICE_PASSWORD_DB]}}`,
        { variables },
      );
    const run = async (action: string) => {
      const response = await send(`/wherry/v1/deploy/${action}`, { namespace: "shop", project: "shop" });
      return sim.clock.complete(response.text(), 600_000);
    };
    await apply(project("db"));
    await run("stop");
    expect((await apply(project("pg"))).at(-1)).toBe("ok");
    expect(await run("start")).toContain("db is not started");
    expect(await listNames("/api/v1/namespaces/shop/pods")).toEqual([expect.stringMatching(/^pg-/)]);

    const savedFiles = async () => (await send("/wherry/v1/deploy/saved", { namespace: "shop", name: "shop" })).text();
    const before = await savedFiles();
    expect(before).toContain("services");
    expect((await apply(requestWithFile(configMap("a"), { name: "shop", namespace: "shop" }))).at(-1)).toBe("ok");
    expect(await savedFiles()).toBe(before);

    await run("remove");
    expect((await apply(project("pg", {})))[0]).toContain("SERVICE_PASSWORD_DB has no value");
  });
});
