import { expect, test } from "bun:test";
import { faultToleranceText, fullDisksText, type Members, unreachableMembersText } from "./members.ts";

const member = (name: string, role: string, connected: boolean): Members["members"][number] => ({
  id: name,
  name,
  role,
  peerAddresses: [],
  isLeader: false,
  connected,
});

test("lists unreachable members with their downtime, and labels a witness (a member that only votes)", () => {
  const quorumState = { tolerates: 0, hasQuorum: true };
  const now = Date.parse("2026-01-01T12:00:00Z");
  const a = member("a", "voter", true);
  const b = member("b", "voter", true);
  expect(unreachableMembersText({ ...quorumState, members: [a, b, member("w", "witness", true)] }, now)).toBe("");
  expect(unreachableMembersText({ ...quorumState, members: [a, b, member("w", "witness", false)] }, now)).toBe(
    "w (the witness)",
  );
  expect(
    unreachableMembersText(
      { ...quorumState, members: [a, member("b", "voter", false), member("w", "witness", false)] },
      now,
    ),
  ).toBe("b, w (the witness)");
  const since = { missingSince: "2026-01-01T11:50:00Z" };
  const missingSinceKnownTime = { ...member("b", "voter", false), ...since };
  const missingSinceServerStart = { ...member("c", "voter", false), ...since, missingSinceStart: true };
  expect(
    unreachableMembersText({ ...quorumState, members: [a, missingSinceKnownTime, missingSinceServerStart] }, now),
  ).toBe("b for 10m, c since this server started 10m ago");
});

test("lists members whose disk is full, with the directory", () => {
  const quorumState = { tolerates: 0, hasQuorum: true };
  const a = member("a", "voter", true);
  const b = member("b", "voter", true);
  expect(fullDisksText({ ...quorumState, members: [a, b] })).toBe("");
  expect(fullDisksText({ ...quorumState, members: [a, { ...b, fullDisk: "/data/store" }] })).toStartWith(
    "b (/data/store): free up disk space",
  );
});

test("servers with a full disk do not count as able to write", () => {
  const quorumState = { tolerates: 0, hasQuorum: true };
  const full = (name: string) => ({ ...member(name, "voter", true), fullDisk: "/data/store" });
  const a = member("a", "voter", true);
  const b = member("b", "voter", true);
  expect(faultToleranceText({ ...quorumState, members: [a, b, full("c")] })).toContain(
    "2 can write: the next failure blocks writes",
  );
  expect(faultToleranceText({ ...quorumState, members: [a, full("b"), full("c")] })).toContain(
    "1 can write: too few to accept writes",
  );
});

test("a single server is reported as having no failover", () => {
  const members = [member("a", "voter", true)];
  expect(faultToleranceText({ tolerates: 0, hasQuorum: true, members })).toBe("single server: no failover");
});
