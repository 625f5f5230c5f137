import { describe, expect, test } from "bun:test";
import { allKinds } from "../../kinds/all.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import type { Mount } from "../compose/service/mounts.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { refOf as ref } from "../model/objects/manifest.ts";
import type { DeploymentRecord } from "../model/record/record.ts";
import type { ClusterSnapshot, Plan, RemovalRequest } from "./facts/plan.ts";
import { planRemoval } from "./removal.ts";
import { removalSteps } from "./removal_steps.ts";

const kinds = new KindRegistry(allKinds);
const shopLabels = { "compose.wherry.io/project": "shop" };

type Labels = Record<string, string>;
type Fields = { metadata?: object; labels?: Labels; spec?: unknown };
type PodDependencies = { claims?: string[]; secrets?: string[] };
type WorkloadFields = PodDependencies & { kind?: string; labels?: Labels; spec?: object; dependsOn?: string };

function liveObject(
  kindName: string,
  name: string,
  { metadata = {}, labels = shopLabels, ...fields }: Fields = {},
): LiveObject {
  const kind = kinds.byName(kindName);
  if (kind === undefined) throw new Error(`unknown kind ${kindName}`);
  const object = {
    apiVersion: kind.apiVersion,
    kind: kind.kind,
    metadata: { name, namespace: "shop", uid: `${kindName}-${name}`, labels, ...metadata },
    ...fields,
  };
  return { kind, namespace: "shop", name, object };
}

const podSpec = ({ claims = [], secrets = [] }: PodDependencies) => ({
  containers: [{ name: "main", envFrom: secrets.map((name) => ({ secretRef: { name } })) }],
  volumes: claims.map((claimName) => ({ name: claimName, persistentVolumeClaim: { claimName } })),
});
const workload = (
  name: string,
  { kind = "Deployment", labels = shopLabels, spec = {}, dependsOn, ...used }: WorkloadFields = {},
) =>
  liveObject(kind, name, {
    labels,
    metadata: dependsOn
      ? { annotations: { "compose.wherry.io/depends-on": `{"${dependsOn}":"service_started"}` } }
      : {},
    spec: { ...spec, template: { metadata: { labels: { app: name } }, spec: podSpec(used) } },
  });
const podOf = (name: string, used: PodDependencies) =>
  liveObject("Pod", `${name}-abc-1`, {
    labels: { app: name, "pod-template-hash": "abc" },
    metadata: { ownerReferences: [{ kind: "ReplicaSet", name: `${name}-abc`, uid: "set" }] },
    spec: podSpec(used),
  });
const service = (name: string, app: string, type?: string, labels: Labels = shopLabels) =>
  liveObject("Service", name, { labels, spec: { type, selector: { app } } });
const policy = (app: string, labels: Labels = shopLabels) =>
  liveObject("NetworkPolicy", `${app}-networks`, { labels, spec: { podSelector: { matchLabels: { app } } } });
const ingress = (name: string, backends: string[], labels: Labels = shopLabels) =>
  liveObject("Ingress", name, {
    labels,
    spec: { rules: [{ http: { paths: backends.map((one) => ({ backend: { service: { name: one } } })) } }] },
  });
const claim = (name: string, fields?: Fields) => liveObject("PersistentVolumeClaim", name, fields);
const mount = (volume: string, name: string, isExternal = false): Mount => ({
  path: "/data",
  isWritable: true,
  identity: { type: "volume", name: volume },
  backing: { type: "claim", name, isExternal },
});
const dbService = (mounts: Mount[]) => ({
  name: "db",
  workload: "db",
  image: "postgres",
  description: { engine: "postgres", isServer: true, holdsData: true } as const,
  mounts,
  ports: ["5432"],
  routes: [],
  restrictions: [],
  variables: [],
});

const db = workload("db", { claims: ["data"], secrets: ["password"] });
const web = workload("web", { dependsOn: "db", secrets: ["password"] });
const projectObjects = [
  db,
  podOf("db", { claims: ["data"], secrets: ["password"] }),
  web,
  policy("db"),
  policy("web"),
  claim("data"),
  liveObject("Secret", "password"),
  service("db", "db"),
  service("web", "web"),
  service("web-published", "web", "LoadBalancer"),
  ingress("web-routes", ["web"]),
];

/** Builds a deployment record: the stored description of an app's last deploy. */
const recordOf = (objects: LiveObject[], fields: Partial<DeploymentRecord> = {}): DeploymentRecord => ({
  version: 1,
  allowsIpv6: true,
  id: { type: "compose", name: "shop", namespace: "shop" },
  owner: { type: "user" },
  objects: objects.filter(({ kind }) => kind.kind !== "Pod").map(ref),
  services: [dbService([mount("shop_data", "data")])],
  ...fields,
});
const snapshotOf = (objects: LiveObject[], fields: Partial<ClusterSnapshot> = {}): ClusterSnapshot => ({
  record: recordOf(objects),
  otherRecords: [],
  unreadable: [],
  objects,
  ...fields,
});
const kindAndName = ({ kind, name }: { kind: string; name: string }) => `${kind} ${name}`;
const deletions = ({ steps }: Pick<Plan, "steps">) => steps.filter((step) => step.type === "delete");
const deletedBy = (plan: Pick<Plan, "steps">) => deletions(plan).map(({ target }) => kindAndName(ref(target)));
const keptBy = ({ kept }: Pick<Plan, "kept">) =>
  Object.fromEntries(kept.map(({ object, reason }) => [kindAndName(object), reason]));
const prerequisitesOf = (plan: Pick<Plan, "steps">, name: string) =>
  deletions(plan)
    .find(({ target }) => kindAndName(ref(target)) === name)
    ?.after?.map(kindAndName);
const manifestOf = (one: LiveObject) => ({ ...one, source: "compose.yaml", originalObject: one.object });
const planShopRemoval = (
  objects: LiveObject[],
  request: Partial<RemovalRequest> = {},
  fields: Partial<ClusterSnapshot> = {},
) => planRemoval(snapshotOf(objects, fields), { namespace: "shop", project: "shop", ...request });

describe("removing a project", () => {
  test("deletes Ingresses first, then workloads in reverse dependency order, and NetworkPolicies last", () => {
    const plan = planShopRemoval(projectObjects);
    expect(deletedBy(plan)).toEqual([
      "Service web-published",
      "Ingress web-routes",
      "Deployment web",
      "Deployment db",
      "Secret password",
      "Service db",
      "Service web",
      "NetworkPolicy db-networks",
      "NetworkPolicy web-networks",
    ]);
    expect(prerequisitesOf(plan, "Deployment db")).toEqual(["Deployment web"]);
    expect(prerequisitesOf(plan, "Secret password")).toEqual(["Deployment web", "Deployment db"]);
    expect(prerequisitesOf(plan, "NetworkPolicy db-networks")).toContain("Deployment db");
  });

  test("keeps the deployment record while the project still has data", () => {
    expect(planShopRemoval(projectObjects).record).toMatchObject({
      objects: [{ name: "data" }],
      services: [{ name: "db", ports: [], mounts: [{ identity: { name: "shop_data" } }] }],
    });
    expect(planShopRemoval(projectObjects, { volumes: true }).record).toBeUndefined();
  });

  const bind = (backing: Mount["backing"]): Mount => ({
    path: "/data",
    isWritable: true,
    backing,
    identity: { type: "path", source: "./data" },
  });

  test("when volumes are deleted, the deployment record still tracks a host directory that the Compose file no longer mounts", () => {
    const directory = bind({ type: "hostPath", path: "/srv/data", node: "n1" });
    const record = recordOf(projectObjects, { services: [dbService([directory])] });
    const mountsAfter = (declared: Mount) =>
      planShopRemoval(projectObjects, { volumes: true, declaredMounts: [declared] }, { record }).record?.services[0]
        ?.mounts;
    expect(mountsAfter({ ...mount("shop_cache", "cache"), path: "/cache" })).toEqual([directory]);
    expect(mountsAfter(directory)).toBeUndefined();
  });

  test("keeps the PVC that replaces a bind mount if `keepsBindMounts` is set", () => {
    const bindOnClaim = bind({ type: "claim", name: "data" });
    const request = { volumes: true, keepsBindMounts: true };
    const withRecordedMounts = (mounts: Mount[]) => ({
      record: recordOf(projectObjects, { services: [dbService(mounts)] }),
    });
    for (const plan of [
      planShopRemoval(projectObjects, request, withRecordedMounts([bindOnClaim])),
      planShopRemoval(projectObjects, { ...request, declaredMounts: [bindOnClaim] }, withRecordedMounts([])),
    ])
      expect(keptBy(plan)["PersistentVolumeClaim data"]).toMatch(/bind mount/);
    expect(deletedBy(planShopRemoval(projectObjects, request))).toContain("PersistentVolumeClaim data");
  });

  test.each([true, false])(
    "keeps a host directory in the deployment record only if it was writable (writable: %p)",
    (isWritable) => {
      const bind: Mount = { path: "/data", isWritable, backing: { type: "hostPath", path: "/srv/data" } };
      const record = recordOf([db], { services: [dbService([bind])] });
      expect(planShopRemoval([db], {}, { record }).record !== undefined).toBe(isWritable);
    },
  );

  test("removing one service deletes only what no other service needs", () => {
    const plan = planShopRemoval(projectObjects, { workloads: [ref(db)] });
    expect(deletedBy(plan)).toEqual(["Deployment db", "Service db", "NetworkPolicy db-networks"]);
    expect(keptBy(plan)).toEqual({ "Secret password": "the Deployment web uses it" });
  });

  test("`wherry remove` ends the containers of `run`, and `compose down` leaves them", () => {
    const labels = { ...shopLabels, "compose.wherry.io/one-off": "web" };
    const objects = [...projectObjects, liveObject("Pod", "web-run", { labels, spec: podSpec({}) })];
    const endsRun = (request: Partial<RemovalRequest>) =>
      deletedBy(planShopRemoval(objects, request)).includes("Pod web-run");
    expect([{ keepsReleases: true }, { forgets: true, volumes: true }, {}].map(endsRun)).toEqual([true, true, false]);
  });

  test("deletes the stored Compose files and a user-created Ingress only when the app is removed permanently (`forgets`)", () => {
    const saved = liveObject("Secret", "wherry-deploy-shop", { labels: { "wherry.io/deployed-files": "shop" } });
    const objects = [...projectObjects, saved, ingress("own", ["web"], {})];
    const extra = deletedBy(planShopRemoval(objects, { forgets: true })).filter(
      (one) => !deletedBy(planShopRemoval(objects)).includes(one),
    );
    expect(extra.sort()).toEqual(["Ingress own", "Secret wherry-deploy-shop"]);
  });

  test("asks for confirmation if a Git source manages the project, and fails if the objects belong to a similarly named project", () => {
    const sourceOwnedRecord = recordOf(projectObjects, { owner: { type: "source", name: "prod" } });
    expect(planShopRemoval(projectObjects, {}, { record: sourceOwnedRecord }).hazards).toMatchObject([
      { id: "owner:source:prod" },
    ]);
    const similar = recordOf(projectObjects, { id: { type: "compose", name: "shop_", namespace: "shop" } });
    expect(planShopRemoval(projectObjects, {}, { record: undefined, otherRecords: [similar] }).problems).toEqual([
      expect.stringContaining("belong to the project shop_"),
    ]);
  });
});

describe.each([
  ["the whole project", {}],
  ["one Compose service", { workloads: [ref(db)] }],
  ["a workload that is specified without its project", { project: undefined, workloads: [ref(db)] }],
])("deleting the volumes of %s", (_, scope) => {
  const replaceObject = (objects: LiveObject[], other: LiveObject) =>
    objects.map((one) => (kindAndName(ref(one)) === kindAndName(ref(other)) ? other : one));
  const markedExternal = recordOf(projectObjects, { services: [dbService([mount("data", "data", true)])] });
  test.each<[string, LiveObject[], Partial<RemovalRequest>, Partial<ClusterSnapshot>, RegExp | undefined]>([
    ["the project owns it", projectObjects, {}, {}, undefined],
    ["its volume key was renamed", projectObjects, { declaredMounts: [mount("shop_data", "pgdata")] }, {}, undefined],
    [
      "another app uses it",
      [...projectObjects, workload("report", { labels: {}, claims: ["data"] })],
      {},
      {},
      /report/,
    ],
    ["a user created it", replaceObject(projectObjects, claim("data", { labels: {} })), {}, {}, /external/],
    [
      "the Compose file now marks it as external",
      projectObjects,
      { declaredMounts: [mount("data", "data", true)] },
      {},
      /external/,
    ],
    ["the deployment record marks it as external", projectObjects, {}, { record: markedExternal }, /external/],
    ["it was removed from the Compose file", projectObjects, { declaredMounts: [] }, {}, /not in the Compose file/],
    [
      "the deletion must be recoverable, but the provisioner has no trash",
      projectObjects,
      { onlyToTrash: true },
      {},
      /trash/,
    ],
    [
      "the pods that might use it cannot be listed",
      projectObjects,
      {},
      { unreadable: [{ kind: podOf("db", {}).kind, namespace: "shop" }] },
      /list/,
    ],
  ])("decides whether to delete a PVC: %s", (_, objects, request, fields, reason) => {
    const plan = planShopRemoval(objects, { ...scope, volumes: true, ...request }, fields);
    expect(deletedBy(plan).includes("PersistentVolumeClaim data")).toBe(reason === undefined);
    if (reason === undefined) expect(prerequisitesOf(plan, "PersistentVolumeClaim data")).toEqual(["Deployment db"]);
    else expect(keptBy(plan)["PersistentVolumeClaim data"]).toMatch(reason);
  });
});

describe("a StatefulSet with the PVC retention policy Delete", () => {
  const spec = {
    persistentVolumeClaimRetentionPolicy: { whenDeleted: "Delete" },
    volumeClaimTemplates: [{ metadata: { name: "data" } }],
  };
  const statefulSet = workload("db", { kind: "StatefulSet", labels: {}, spec, secrets: ["password"] });
  const relatedObjects = [
    liveObject("Secret", "password", { labels: {} }),
    policy("db", {}),
    service("db", "db", undefined, {}),
  ];
  const objects = [statefulSet, ...relatedObjects, claim("data-db-0", { labels: {} })];

  test("is not pruned, and neither are its Secret, NetworkPolicy and Service", () => {
    const plan = removalSteps(snapshotOf(objects), [...relatedObjects, statefulSet]);
    expect(plan.steps).toEqual([]);
    expect(Object.keys(keptBy(plan))).toHaveLength(4);
  });

  test("is removed from its PVCs' ownerReferences before it is deleted, so that the volumes survive", () => {
    const plan = planShopRemoval(objects, { project: undefined, workloads: [ref(statefulSet)] });
    expect(plan.steps[0]).toMatchObject({ type: "release", target: { name: "data-db-0" } });
    expect(deletedBy(plan)).toEqual(["StatefulSet db", "Service db"]);
  });
});

describe("pruning during an update", () => {
  const secret = liveObject("Secret", "password");
  const updatedWorkload = workload("db", { claims: ["data"] });

  test("keeps a Secret until the old pods are gone", () => {
    expect(
      keptBy(
        removalSteps(snapshotOf(projectObjects.filter((one) => one !== web)), [secret], [manifestOf(updatedWorkload)]),
      ),
    ).toEqual({
      "Secret password": "the Pod db-abc-1 uses it",
    });
    expect(
      deletedBy(removalSteps(snapshotOf([updatedWorkload, secret]), [secret], [manifestOf(updatedWorkload)])),
    ).toEqual(["Secret password"]);
  });

  test("removes an updated workload's NetworkPolicy only after the update", () => {
    const plan = removalSteps(snapshotOf(projectObjects), [policy("db"), policy("web")], [manifestOf(db)]);
    expect(deletedBy(plan)).toEqual(["NetworkPolicy db-networks"]);
    expect(prerequisitesOf(plan, "NetworkPolicy db-networks")).toEqual(["Deployment db"]);
  });
});

test("deleting an app keeps a Service and an Ingress that also route to another app", () => {
  const a = workload("a", { labels: {} });
  const b = workload("b", { labels: {} });
  const canary = liveObject("Deployment", "canary", { labels: {}, spec: b.object.spec });
  const routes = [ingress("both", ["a", "b"], {}), ingress("only-a", ["a"], {}), ingress("only-b", ["b"], {})];
  const objects = [a, b, canary, service("a", "a", undefined, {}), service("b", "b", undefined, {}), ...routes];
  const plan = planShopRemoval(objects, { project: undefined, workloads: [ref(a), ref(b)] });
  expect(deletedBy(plan)).toEqual(["Ingress only-a", "Deployment a", "Deployment b", "Service a"]);
  expect(Object.keys(keptBy(plan))).toEqual(["Ingress both", "Service b"]);
});

test("deletes the stored copy of an app's manifests together with the app's last workload", () => {
  const apps = ["api", "worker"].map((name) => workload(name, { labels: {} }));
  const saved = liveObject("Secret", "wherry-deploy-tools", { labels: { "wherry.io/deployed-files": "tools" } });
  const otherRecords = [recordOf(apps, { id: { type: "manifests", name: "tools", namespace: "shop" } })];
  const deletesSavedFiles = (removed: typeof apps, forgets: boolean) =>
    deletedBy(
      planShopRemoval(
        [...apps, saved],
        { project: undefined, workloads: removed.map(ref), forgets },
        { record: undefined, otherRecords },
      ),
    ).includes("Secret wherry-deploy-tools");
  expect([
    deletesSavedFiles(apps, true),
    deletesSavedFiles(apps, false),
    deletesSavedFiles(apps.slice(1), true),
  ]).toEqual([true, false, false]);
});
