import { expect, test } from "bun:test";
import type { NodeCheck } from "../../../wherry_api/node/node_check.ts";
import { type PathCheck, useVxlanCommand } from "../../../wherry_api/node/pod_network.ts";
import { nodeCheckFindings } from "./node_check_findings.ts";

const path: PathCheck = { node: "b", via: "10.0.0.2", podCidr: "10.42.1.0/24", kind: "vxlan", result: "open" };
const findingsOf = (a: Partial<NodeCheck>, b: Partial<NodeCheck> = {}, servers = ["a", "b"]) =>
  nodeCheckFindings({
    checks: [
      { node: "a", paths: [path], backups: "same", ...a },
      { node: "b", paths: [], backups: "same", ...b },
    ],
    servers,
    backupDirectory: "/mnt/backups",
  });
const ids = (...args: Parameters<typeof findingsOf>) => findingsOf(...args).map(({ id, about }) => [id, about].join());

test("each kind of broken path gets its own cure", () => {
  const cure = (change: Partial<PathCheck>) => findingsOf({ paths: [{ ...path, ...change }] })[0];
  expect(cure({})).toBeUndefined();
  expect(cure({ result: "lost", kind: "direct" })?.command).toBe(useVxlanCommand);
  expect(cure({ result: "lost" })?.finding).toContain("UDP port 4789");
  expect(cure({ result: "lost", kind: "wireguard" })?.finding).toContain("UDP port 51820");
  expect(cure({ result: "tooLarge" })?.finding).toContain("MTU");
  expect(cure({ result: "noRoute", kind: undefined, error: "no wg" })?.finding).toEndWith("no route: no wg");
});

test("a server without the cluster's backups is told to mount the share", () => {
  for (const backups of ["missing", "different", "unreadable"] as const)
    expect(findingsOf({}, { backups })).toMatchObject([
      { id: "BackupsNotShared", about: "b", command: "mkdir -p /mnt/backups && mount SHARE /mnt/backups   # on b" },
    ]);
  expect(ids({ backups: "present" }, { backups: "present" })).toEqual([]);
  expect(ids({ backups: "present" }, { backups: "different" })).toEqual(["BackupsNotShared,b"]);
  expect(ids({ backups: "different" }, { backups: "different" })).toEqual([]);
});

test("btrfs and a watchdog are asked only of several servers", () => {
  const lacking = { poolProblem: "no btrfs", watchdogProblem: "no device" };
  expect(ids({}, lacking)).toEqual(["NoBtrfs,b", "NoWatchdog,b"]);
  expect(ids(lacking, lacking)).toEqual(["NoBtrfs,a, b", "NoWatchdog,a, b"]);
  expect(ids(lacking, lacking, ["a"])).toEqual([]);
});

test("pod traffic to a public address is reported unless it is encrypted", () => {
  const over = (kind: PathCheck["kind"], via: string) => ids({ paths: [{ ...path, kind, via }] });
  for (const kind of ["direct", "vxlan"] as const) expect(over(kind, "172.32.0.1")).toEqual(["PodTrafficUnencrypted,"]);
  expect(over("wireguard", "172.32.0.1")).toEqual([]);
  for (const via of ["172.31.0.1", "192.168.0.1", "100.64.0.1"]) expect(over("vxlan", via)).toEqual([]);
});

test.each([
  [{ poolProblem: "any words", lacksBtrfsProgs: true }, "apt-get install btrfs-progs"],
  [{ poolProblem: "btrfs-progs is there, but no driver", lacksBtrfsProgs: false }, "wherry doctor --nodes"],
])("the command for %j", (check, command) => expect(findingsOf(check)[0]?.command).toStartWith(command));
