import { describe, expect, test } from "bun:test";
import { firstReplicaRecord, replicaAnnotation, replicatedDriver } from "../../kinds/storage/replicated.ts";
import { nowMs, type Responder, wherry } from "../cluster.test_support.ts";

const adviceForLostNodes = /--recover|member remove|delete node|power|does not respond|start the unreachable/;
const tooOld = { refusedVersion: "0.5.0" };
const creationTimestamp = "2026-01-01T00:00:00Z";

const member = (name: string, connected: boolean, extra: object = {}) => ({
  id: name,
  name,
  role: "voter",
  peerAddresses: [],
  isLeader: false,
  connected,
  ...extra,
});
const node = (name: string, status: string) => ({
  metadata: { name, uid: name, creationTimestamp },
  spec: {},
  status: { conditions: [{ type: "Ready", status }] },
});
const pod = (name: string, metadata: object, spec: object) => ({
  metadata: { name, uid: name, namespace: "default", creationTimestamp, ...metadata },
  spec: { nodeName: "old", containers: [{ name: "app" }], ...spec },
  status: { phase: "Running", conditions: [{ type: "Ready", status: "False" }] },
});
const volume = (name: string, metadata: object, spec: object) => ({
  metadata: { name, creationTimestamp, ...metadata },
  spec: { claimRef: { namespace: "default", name }, ...spec },
  status: { phase: "Bound" },
});
const replicated = (name: string, holder: string, standby: string) => {
  const record = { ...firstReplicaRecord(holder, nowMs), standby, state: "Behind" };
  const annotations = { [replicaAnnotation]: JSON.stringify(record) };
  return volume(name, { annotations }, { csi: { driver: replicatedDriver, volumeHandle: name } });
};

const onOldNode = { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: ["old"] }] };
const oldNode = node("old", "Unknown");
const databasePod = pod("db", {}, { volumes: [{ name: "data", persistentVolumeClaim: { claimName: "local" } }] });
const lists: Readonly<Record<string, readonly object[]>> = {
  nodes: [node("a", "True"), oldNode],
  pods: [databasePod, pod("stuck", { deletionTimestamp: creationTimestamp }, {})],
  persistentvolumes: [
    volume("local", {}, { local: { path: "/srv" }, nodeAffinity: { required: { nodeSelectorTerms: [onOldNode] } } }),
    replicated("held", "old", "a"),
    replicated("copied", "a", "old"),
  ],
};

function cluster(members: readonly object[], agents: readonly object[], hasQuorum: boolean): Responder {
  return ({ path }) => {
    const [resource = ""] = path.split("?");
    if (resource === "/version") return { gitVersion: "v1.35.0" };
    if (resource.startsWith("/readyz")) return new Response("ok");
    if (resource === "/wherry/v1/members") return { members, tolerates: 0, hasQuorum };
    if (resource === "/wherry/v1/agents") return { agents };
    if (resource.endsWith("/nodes/old")) return oldNode;
    if (resource.endsWith("/pods/db")) return databasePod;
    if (!path.startsWith("/api") || !path.includes("?")) return undefined;
    return { items: lists[resource.split("/").at(-1) ?? ""] ?? [] };
  };
}

async function outputOf(command: string, respond: Responder): Promise<string> {
  const { out } = await wherry(command.split(" "), { respond, isClient: true });
  return out.replaceAll(/\s+/g, " ");
}

const withAgent = (extra: object) =>
  cluster(
    [member("a", true), member("b", true), member("c", true)],
    [{ name: "old", servers: [], ingress: false, joinedAt: creationTimestamp, ...extra }],
    true,
  );
const withServer = (extra: object) =>
  cluster([member("a", true), member("b", true), member("old", false, extra)], [], true);

describe.each(["status", "doctor", "why node/old", "why pod/db"])("%s", (command) => {
  test.each([
    ["agent", withAgent],
    ["server", withServer],
  ])("advises an upgrade for a refused %s, and a repair for a lost one", async (_, respondWith) => {
    const refused = await outputOf(command, respondWith(tooOld));
    expect(refused).toContain("refused because its Wherry 0.5.0 is too old");
    expect(refused).toContain("restart them together");
    expect(refused).not.toMatch(adviceForLostNodes);
    const lost = await outputOf(command, respondWith({}));
    expect(lost).toMatch(adviceForLostNodes);
    expect(lost).not.toContain("too old");
  });
});

describe.each(["status", "doctor"])("%s without quorum", (command) => {
  test.each([
    ["refused", tooOld],
    ["lost", {}],
  ])("advises an upgrade if a witness is refused and a server is %s", async (_, extra) => {
    const members = [member("a", true), member("b", false, extra), member("w", false, { ...tooOld, role: "witness" })];
    const out = await outputOf(command, cluster(members, [], false));
    expect(out).toContain("0.5.0");
    expect(out).toContain("restart them together");
    expect(out).not.toMatch(adviceForLostNodes);
  });
});

test("status keeps its last resort if the voters are lost and only a learner is refused", async () => {
  const members = [member("a", true), member("b", false), member("c", false, { ...tooOld, role: "learner" })];
  expect(await outputOf("status", cluster(members, [], false))).toContain("--recover majority");
});
