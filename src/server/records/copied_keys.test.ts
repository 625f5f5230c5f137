import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import type { Member } from "../../store/cluster.ts";
import { bootstrapTokenSecret, formatJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";
import { type ClusterServiceOptions, createClusterService } from "../members/membership.ts";

const id = "abcdef";
const secret = "0123456789abcdef";
const token = formatJoinToken({ caSha256: "0".repeat(64), id, secret });
const tokenSecret = bootstrapTokenSecret(id, secret, "2999-01-01T00:00:00Z", "");
const data = Object.fromEntries(Object.entries(tokenSecret.stringData ?? {}).map(([key, value]) => [key, btoa(value)]));

/**
 * Tries to join with the key of the existing member "two" (ID 2), which stays connected for `connectedMs`. Returns the
 * join's error message.
 *
 * The join always fails, because the fake store cannot complete it. The message "passed" means that the check for a
 * copied key accepted the join.
 */
async function tryJoin(
  nodeName: string,
  existingRole: Member["role"],
  connectedMs: number,
  receivingServerId = 1n,
): Promise<string> {
  const clock = new VirtualClock();
  const untilMs = clock.monotonicMs() + connectedMs;
  const store = {
    members: () => [{ id: 2n, name: "two", role: existingRole, publicKey: "key", peerAddresses: [], clientUrls: [] }],
    connections: () => [{ id: 2n, connected: clock.monotonicMs() < untilMs }],
    status: () => ({ memberId: receivingServerId }),
    // The store is first read in the step after the key check, so this error shows that the key check passed.
    range: () => Promise.reject(new Error("passed")),
  };
  const client = { get: async () => ({ ...tokenSecret, data }) };
  const options = { store, client, clock, config: {}, ca: {} } as unknown as ClusterServiceOptions;
  const joiningNode = { nodeName, publicKey: "key", peerAddresses: [], clientUrls: [], version: "9.0.0" };
  const result = createClusterService(options)
    .admit(token, async () => ({ ...joiningNode, role: "witness" }))
    .then(() => "admitted", String);
  await clock.advance(10_000);
  return result;
}

test.each(["voter", "learner", "witness"] as const)("a join does not replace a connected %s", async (role) => {
  expect(await tryJoin("two", role, Number.POSITIVE_INFINITY)).toContain("which is connected");
  expect(await tryJoin("copy", role, Number.POSITIVE_INFINITY)).toContain('the key of the member "two"');
});

test("a join does not replace the server that receives it", async () => {
  expect(await tryJoin("two", "voter", 0, 2n)).toContain("which is connected");
});

test("a disconnected member is replaced only by a join with the same name", async () => {
  expect(await tryJoin("copy", "voter", 0)).toContain("but another name");
  expect(await tryJoin("copy", "witness", 0)).toContain("but another name");
  // A learner can be replaced under another name, because it never finished joining.
  expect(await tryJoin("copy", "learner", 0)).toContain("passed");
  expect(await tryJoin("two", "voter", 0)).toContain("passed");
});

test("a member that lost its data can rejoin once its old connection times out", async () => {
  expect(await tryJoin("two", "voter", 3000)).toContain("passed");
});
