import { beforeEach, describe, expect, test } from "bun:test";
import { forkAnnotation, forkOfLabel, isFork } from "../../wherry_api/storage/fork.ts";
import { forkPriority } from "../../wherry_api/storage/fork_rules.ts";
import { rejectionOf, TestCluster } from "../registry/cluster.test_support.ts";

const record = { purpose: "fork", isComplete: true, hosts: ["copy.test"], allowEgress: ["db.example.com:5432"] };
const mark = { [forkOfLabel]: "shop" };
const fork = (name: string, fields: object = {}) => ({
  metadata: { name, labels: mark, annotations: { [forkAnnotation]: JSON.stringify({ ...record, ...fields }) } },
});
const inFork = { namespace: "copy" };

let cluster: TestCluster;
beforeEach(async () => {
  cluster = await TestCluster.started();
  await cluster.create("namespaces", fork("copy"));
});

const metadata = { name: "a" };
const patch = (plural: string, name: string, body: object, options: object = {}) =>
  cluster.patch(plural, name, "application/merge-patch+json", body, options);
const messageOf = async (request: Promise<unknown>) => (await rejectionOf(request)).message;
const pod = (spec: object = {}, container: object = {}) => ({
  metadata,
  spec: { containers: [{ name: "a", image: "a", ...container }], ...spec },
});
const service = (spec: object) => ({ metadata, spec: { ports: [{ port: 80 }], ...spec } });
const backend = { service: { name: "a", port: { number: 80 } } };
const ingress = (spec: object, annotations: object = {}) => ({ metadata: { ...metadata, annotations }, spec });
const cronJob = (suspend: boolean) => ({
  metadata,
  spec: { schedule: "* * * * *", suspend, jobTemplate: { spec: { template: pod({ restartPolicy: "Never" }) } } },
});
const hostPath = { volumes: [{ name: "v", hostPath: { path: "/srv/db" } }] };
const slice = (endpoint: object) => ({
  metadata,
  addressType: "IPv4",
  endpoints: [{ addresses: ["10.42.0.9"], ...endpoint }],
});

describe("a fork", () => {
  test.each([
    ["the host path /srv/db", "pods", pod(hostPath)],
    ["the host path /srv/db", "jobs", { metadata, spec: { template: pod({ ...hostPath, restartPolicy: "Never" }) } }],
    ["nfs volumes", "pods", pod({ volumes: [{ name: "v", nfs: { server: "nas", path: "/db" } }] })],
    ["hostNetwork", "pods", pod({ hostNetwork: true })],
    ["hostPID", "pods", pod({ hostPID: true })],
    ["a privileged container", "pods", pod({}, { securityContext: { privileged: true } })],
    ["the capability SYS_ADMIN", "pods", pod({}, { securityContext: { capabilities: { add: ["SYS_ADMIN"] } } })],
    ["the host port 80", "pods", pod({}, { ports: [{ containerPort: 80, hostPort: 80 }] })],
    ["a probe or a hook", "pods", pod({}, { lifecycle: { preStop: { httpGet: { host: "10.42.0.9", port: 80 } } } })],
    ["a schedule", "cronjobs", cronJob(false)],
    ["a Service of the type NodePort", "services", service({ type: "NodePort" })],
    ["a Service of the type LoadBalancer", "services", service({ type: "LoadBalancer" })],
    ["external IPs", "services", service({ externalIPs: ["192.0.2.1"] })],
    ["an alias", "services", service({ type: "ExternalName", externalName: "db.shop.svc.cluster.local" })],
    ["an endpoint", "endpointslices", slice({})],
    ["an endpoint", "endpoints", { metadata, subsets: [{ addresses: [{ ip: "10.42.0.9" }], ports: [{ port: 80 }] }] }],
    ["the domain shop.test", "ingresses", ingress({ rules: [{ host: "shop.test" }] })],
    ["the domain shop.test", "ingresses", ingress({ rules: [{ host: "copy.test" }], tls: [{ hosts: ["shop.test"] }] })],
    ["a route without a domain", "ingresses", ingress({ defaultBackend: backend })],
    [
      "the annotation",
      "ingresses",
      ingress({ rules: [{ host: "copy.test" }] }, { "nginx.ingress.kubernetes.io/server-alias": "shop.test" }),
    ],
  ])("cannot have %s (%s), unlike other namespaces", async (what, plural, object) => {
    expect(await messageOf(cluster.create(plural, object, inFork))).toContain(`a fork cannot have ${what}`);
    await cluster.create(plural, object);
  });

  test.each([
    ["pods", pod({}, { securityContext: { capabilities: { add: ["NET_ADMIN", "SYS_NICE"] } } })],
    ["cronjobs", cronJob(true)],
    ["services", service({ type: "ExternalName", externalName: "db.example.com" })],
    ["endpointslices", slice({ targetRef: { kind: "Pod", namespace: "copy", name: "a" } })],
    ["ingresses", ingress({ rules: [{ host: "copy.test" }] })],
  ])("can have harmless %s", async (plural, object) => {
    await cluster.create(plural, object, inFork);
  });

  test("cannot get a forbidden setting by an update", async () => {
    await cluster.create("cronjobs", cronJob(true), inFork);
    expect(await messageOf(patch("cronjobs", "a", { spec: { suspend: false } }, inFork))).toContain("a schedule");
  });

  test.each([
    { kind: "ServiceAccount", namespace: "copy", name: "default" },
    { kind: "Group", name: "system:serviceaccounts:copy" },
  ])("gets no rights outside itself for a $kind", async (subject) => {
    const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "edit" };
    const binding = { metadata, roleRef, subjects: [subject] };
    for (const plural of ["clusterrolebindings", "rolebindings"])
      expect(await messageOf(cluster.create(plural, binding))).toContain("get no rights outside it");
    await cluster.create("rolebindings", binding, inFork);
  });

  test("runs no pod on a node of an earlier release", async () => {
    for (const [name, version] of Object.entries({ old: "0.2.0", new: "0.3.0-dev.1" })) {
      const status = { nodeInfo: { kubeletVersion: `v1.37.0+wherry.${version}.g1a2b3c4d` } };
      await cluster.create("nodes", { metadata: { name }, status });
    }
    expect(await messageOf(cluster.create("pods", pod({ nodeName: "old" }), inFork))).toContain("cannot isolate");
    await cluster.create("pods", pod(), inFork);
    const bind = (name: string) =>
      cluster.create("pods", { metadata, target: { name } }, { ...inFork, name: "a", subresource: "binding" });
    expect(await messageOf(bind("old"))).toContain("cannot isolate");
    await bind("new");
  });
});

describe("the mark", () => {
  test("is set only by an administrator, and only on a new namespace", async () => {
    const rules = [{ apiGroups: [""], resources: ["namespaces"], verbs: ["*"] }];
    const roleRef = { apiGroup: "rbac.authorization.k8s.io", kind: "ClusterRole", name: "a" };
    await cluster.create("clusterroles", { metadata, rules });
    await cluster.create("clusterrolebindings", { metadata, roleRef, subjects: [{ kind: "User", name: "alice" }] });
    const user = { identity: { name: "alice", groups: [] } };
    expect(await messageOf(cluster.create("namespaces", fork("other"), user))).toContain("only an administrator");
    const opened = fork("copy", { allowEgress: ["0.0.0.0/0"] });
    expect(await messageOf(patch("namespaces", "copy", opened, user))).toContain("only an administrator");
    await patch("namespaces", "copy", opened);
    expect(await messageOf(patch("namespaces", "copy", fork("copy", { allowEgress: ["a b"] })))).toContain('"a b"');
    expect(await messageOf(patch("namespaces", "default", fork("default")))).toContain("cannot be added");
    const unmarked = { metadata: { labels: { [forkOfLabel]: null } } };
    expect(await messageOf(patch("namespaces", "copy", unmarked))).toContain("cannot be added");
  });

  test("keeps a fork off the original's networks", async () => {
    await patch("namespaces", "copy", { metadata: { annotations: { "wherry.io/copy-of": null } } });
    const annotations = { "wherry.io/copy-of": "shop" };
    expect(await cluster.get("namespaces", "copy")).toMatchObject({ metadata: { annotations } });
  });

  test("is on a fork's pods permanently, with the lowest priority, and on no other pod", async () => {
    await cluster.create("priorityclasses", { metadata: { name: "high" }, value: 1000 });
    const created = await cluster.create("pods", pod({ priorityClassName: "high" }), inFork);
    expect(created.spec).toMatchObject({ priority: forkPriority, preemptionPolicy: "Never" });
    for (const subresource of [undefined, "status"])
      await patch("pods", "a", { metadata: { labels: null } }, { ...inFork, subresource });
    expect(isFork(await cluster.get("pods", "a", inFork))).toBe(true);
    await cluster.create("pods", { ...pod(), metadata: { name: "a", labels: mark } });
    await patch("pods", "a", { metadata: { labels: mark } });
    expect(isFork(await cluster.get("pods", "a"))).toBe(false);
  });
});

describe("a fork's volumes", () => {
  const size = { storage: "1Gi" };
  const claimRef = (namespace: string) => ({ namespace, name: "data" });
  const volume = (name: string, namespace: string, isProvisioned: boolean) => ({
    metadata: { name, labels: mark, annotations: isProvisioned ? { "pv.kubernetes.io/provisioned-by": "x" } : {} },
    spec: { accessModes: ["ReadWriteOnce"], capacity: size, hostPath: { path: "/v" }, claimRef: claimRef(namespace) },
  });

  test("are only those that were provisioned for it, and only they have the mark", async () => {
    expect(await cluster.create("persistentvolumes", volume("own", "copy", true))).toMatchObject({
      metadata: { labels: mark },
      spec: { persistentVolumeReclaimPolicy: "Delete" },
    });
    const message = "only the volumes that were provisioned for it";
    expect(await messageOf(cluster.create("persistentvolumes", volume("static", "copy", false)))).toContain(message);
    expect(isFork(await cluster.create("persistentvolumes", volume("other", "default", true)))).toBe(false);
    const bindTo = (namespace: string) => ({ metadata: { labels: mark }, spec: { claimRef: claimRef(namespace) } });
    expect(await messageOf(patch("persistentvolumes", "other", bindTo("copy")))).toContain(message);
    await patch("persistentvolumes", "own", bindTo("default"));
    expect(isFork(await cluster.get("persistentvolumes", "own"))).toBe(false);
  });

  test("are not replicated", async () => {
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: size }, storageClassName: "replicated" };
    const created = await cluster.create("persistentvolumeclaims", { metadata, spec }, inFork);
    expect(created.spec).toMatchObject({ storageClassName: "local-path" });
  });
});
