import { expect, test } from "bun:test";
import type { Member, MemberConnection } from "../cluster.ts";
import { lostQuorumText } from "./lost_quorum.ts";

function textIfThirdIsRefused(role: Member["role"]): string {
  // Safe cast: no other fields are read.
  const members = [
    { id: 1n, name: "n1", role: "voter" },
    { id: 2n, name: "n2", role: "voter" },
    { id: 3n, name: "n3", role },
  ] as Member[];
  const disconnected = { connected: false, address: undefined, roundTripMs: undefined };
  const connections: MemberConnection[] = [
    { id: 2n, ...disconnected },
    { id: 3n, ...disconnected, refusedVersion: "0.5.0" },
  ];
  return lostQuorumText(members, connections, 1n);
}

test.each(["voter", "witness"] as const)("a refused %s needs a joint restart, and not a recovery", (role) => {
  const text = textIfThirdIsRefused(role);
  expect(text).toMatch(/Unreachable: n2, n3 \(.*its Wherry 0\.5\.0 is too old\).*restart them together/);
  expect(text).not.toContain("--recover");
});

test("a refused learner does not change the advice, because it has no vote", () => {
  expect(textIfThirdIsRefused("learner")).toContain("--recover majority");
});
