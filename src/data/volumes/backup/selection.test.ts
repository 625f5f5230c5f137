import { expect, test } from "bun:test";
import type { Item } from "../../../cluster/inventory/item.ts";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import { selectBuiltInItems, withinRoom } from "./selection.ts";

const item = (id: string, group = id): Item => {
  const kind = id.startsWith("image") ? "image" : "claim";
  return { id, kind, group, title: id, coverage: { action: "save" }, excludes: [], workloads: [] };
};
const items = [item("image"), item("media"), item("db", "shop"), item("log", "shop"), item("blog")];
const sizes = { image: 5, media: 50, db: 20, log: 1, blog: 10 };

test.each([
  ["everything fits", 100, 100, [], []],
  ["an image goes before any data", 82, 100, [], ["image"]],
  ["the largest goes, and leaves room for the image", 40, 100, [], ["media"]],
  ["a group goes as a whole", 20, 100, [], ["media", "db", "log"]],
  ["new data needs free space", 100, 12, ["media"], ["image", "db", "log"]],
])("%s", (_, quotaBytes, writableBytes, stored: string[], leftOut) => {
  const room = { quotaBytes, writableBytes, sizes, elsewhere: [] };
  const selected = withinRoom(items, room, ({ id }) => stored.includes(id));
  expect(selected.filter(({ coverage }) => coverage.action !== "save").map(({ id }) => id)).toEqual(leftOut);
});

test("a bind mount on another file system is left out on purpose, and does not fail its group", () => {
  const room = { quotaBytes: 100, writableBytes: 100, sizes, elsewhere: ["log"] };
  const actions = withinRoom(items, room, () => false).map(({ coverage }) => coverage.action);
  expect(actions).toEqual(["save", "save", "save", "excluded", "save"]);
});

test("a dump is left out even if it cannot run, and data that cannot be saved still fails", async () => {
  const room = { quotaBytes: 100, writableBytes: 100, sizes, elsewhere: [] };
  // Safe cast: the selection makes only the preflight call.
  const nodeRpc = { call: async () => ({ room }) } as unknown as NodeRpcClient;
  const options = { nodeRpc, signal: new AbortController().signal, node: "n1", target: { to: "/b" }, statuses: {} };
  const coverage = { action: "invalid", reason: "its pod is not running" } as const;
  const dump = { ...item("dump"), kind: "dump" } as const;
  const selected = await selectBuiltInItems(options, [dump, { ...dump, coverage }, { ...item("db"), coverage }]);
  expect(selected.map((one) => one.coverage.action)).toEqual(["excluded", "excluded", "invalid"]);
});
