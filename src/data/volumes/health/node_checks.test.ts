import { expect, test } from "bun:test";
import { VirtualClock } from "../../../sim/clock.ts";
import { type CheckSources, checkNodeTimeoutMs, serveNodeChecks } from "./node_checks.ts";

function nodeWith(disk: CheckSources["disk"]) {
  const clock = new VirtualClock();
  let check = async (_request: object): Promise<object> => ({});
  const handle = (_operation: unknown, handler: typeof check) => {
    check = handler;
  };
  const pool = { unsupportedReason: async () => undefined, lacksPrograms: async () => false };
  const podNetwork = { checkPaths: async () => [] };
  serveNodeChecks({ handle } as never, { clock, disk, pool, podNetwork });
  return { clock, check };
}

test.each<[string, (path: string) => Promise<boolean>]>([
  ["same", async () => true],
  ["different", async (path) => path === "/mnt/backups"],
  ["missing", async () => false],
  ["unreadable", () => Promise.reject(new Error("EIO"))],
  ["unreadable", () => new Promise(() => {})],
])("a node reports its backup directory as %s, within the caller's time limit", async (expected, exists) => {
  const { clock, check } = nodeWith({ exists, list: async () => [] });
  const result = check({ backups: { directory: "/mnt/backups", file: "latest.tar.gz.age" } });
  expect(await clock.complete(result, checkNodeTimeoutMs)).toMatchObject({ backups: expected });
});

test.each([
  ["present", ["volumes"]],
  ["different", []],
])("during the first backup, a directory is %s if it has %j", async (expected, names) => {
  const { clock, check } = nodeWith({ exists: async () => true, list: async () => names });
  const result = check({ backups: { directory: "/mnt/backups" } });
  expect(await clock.complete(result, checkNodeTimeoutMs)).toMatchObject({ backups: expected });
});
