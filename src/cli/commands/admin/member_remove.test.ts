import { expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const volume = (name: string, node: string, phase: string) => ({
  metadata: { name },
  spec: {
    capacity: { storage: "2Gi" },
    claimRef: { namespace: "shop", name, uid: name },
    local: { path: `/srv/${name}` },
    nodeAffinity: {
      required: {
        nodeSelectorTerms: [{ matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [node] }] }],
      },
    },
  },
  status: { phase },
});

function runMemberRemove(volumes: object) {
  const member = { id: "b1", name: "b", role: "voter", peerAddresses: [], isLeader: false, connected: true };
  const respond: Responder = ({ method, path }) => {
    if (method === "DELETE") return {};
    if (path === "/wherry/v1/members") return { members: [member], tolerates: 0, hasQuorum: true };
    if (path.startsWith("/api/v1/persistentvolumes")) return volumes;
    const claims = [{ metadata: { namespace: "shop", name: "db", uid: "db" } }];
    return { metadata: {}, items: path.startsWith("/api/v1/persistentvolumeclaims") ? claims : [] };
  };
  return wherry(["member", "remove", "b1"], { respond });
}

test("member remove lists the server's local volumes on standard error, and leaves standard output unchanged", async () => {
  const noVolumes = await runMemberRemove({ items: [] });
  expect([noVolumes.code, noVolumes.err]).toEqual([0, ""]);
  const items = [volume("db", "b", "Bound"), volume("old", "b", "Released"), volume("other", "a", "Bound")];
  const { code, out, err } = await runMemberRemove({ items });
  expect([code, out]).toEqual([0, noVolumes.out]);
  expect(err).toContain("  shop/db  2Gi  /srv/db\n  old (no claim)  2Gi  /srv/old\n");
  expect(err).not.toContain("/srv/other");
});

test("member remove succeeds with a warning if the volumes cannot be listed", async () => {
  const forbidden = { kind: "Status", status: "Failure", code: 403, message: "forbidden" };
  const { code, err } = await runMemberRemove(Response.json(forbidden, { status: 403 }));
  expect([code, err]).toEqual([0, expect.stringContaining("cannot list the local volumes on b")]);
});
