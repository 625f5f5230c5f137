import { expect, test } from "bun:test";
import type { FileSet, WrittenFile } from "../../../wherry_api/storage/app_files.ts";
import type { PlanRequest } from "../../../wherry_api/storage/restore_files_api.ts";
import { type FindDestination, notWritable } from "./mounts.ts";
import { decide, describeStep, hasChangedSince, planSteps, type Step } from "./plan.ts";
import { withoutMixedStores } from "./stores.ts";

const file = (path: string, digest: string, more: Partial<WrittenFile> = {}): WrittenFile => ({
  path,
  digest,
  bytes: 1,
  modifiedMs: 0,
  mode: 0o644,
  uid: 0,
  gid: 0,
  kind: "database",
  ...more,
});
const set = (id: string, files: WrittenFile[], more: Partial<FileSet> = {}): FileSet => ({
  id,
  files,
  node: "n1",
  namespace: "shop",
  app: "shop",
  service: "web",
  state: "saved",
  startedMs: 0,
  places: [],
  gaps: [],
  ...more,
});
const destination = { node: "n1", mount: { mountPath: "/data" }, storagePath: "claim/data/", user: undefined };
const find: FindDestination = (_, path) => (path.startsWith("/data/") ? destination : undefined);
const plan = (sets: FileSet[], request: Partial<PlanRequest> = {}) =>
  planSteps(sets, { moves: [], from: [], ...request }, find);
const onlyStep = (sets: FileSet[], existing: WrittenFile[] = [], from: string[] = []): Step[] =>
  plan(sets, { from })
    .steps.map((step) => ({ ...step, existing }))
    .filter((step) => !hasChangedSince(step));
const answer = (container: string, replaces = false) => ({ service: "web", path: "/data/db", container, replaces });

test("uploads of several containers are merged, and running containers are ignored", () => {
  const sets = [
    set("c", [file("/data/c", "3")], { state: "running" }),
    set("b", [file("/data/b", "2"), file("/data/a", "1")]),
  ];
  const { steps } = plan([...sets, set("a", [file("/data/a", "1")])]);
  expect(steps.map((step) => `${step.path} ${decide(step, undefined)?.copy.set.id}`)).toEqual([
    "/data/b b",
    "/data/a b",
  ]);
});

test("databases that differ only in their logs need a choice, also between services that share a volume", () => {
  const sets = [
    set("b", [file("/data/db", "1")], { service: "worker" }),
    set("a", [file("/data/db", "1"), file("/data/db-wal", "2")]),
  ];
  const steps = onlyStep(sets);
  expect(steps.map((step) => [describeStep(step).needsChoice, decide(step, undefined)])).toEqual([[true, undefined]]);
  expect(steps.map((step) => decide(step, answer("a"))?.copy.files.length)).toEqual([2]);
});

test("another file is replaced only with consent, and an equal one needs none", () => {
  const sets = [set("a", [file("/data/db", "1")])];
  const isDecided = (existing: WrittenFile[], replaces: boolean) =>
    onlyStep(sets, existing).every((step) => decide(step, answer("a", replaces)));
  expect(isDecided([file("/data/db", "2")], false)).toBe(false);
  expect(isDecided([file("/data/db", "1"), file("/data/db-wal", "3")], false)).toBe(false);
  expect(isDecided([file("/data/db", "2")], true)).toBe(true);
  expect(isDecided([file("/data/db", "1"), file("/data/db-shm", "3")], false)).toBe(true);
});

test("a restored file comes again only if it is named and gone, and a declined one if it is named", () => {
  const sets = [
    set("b", [file("/data/db", "2", { isDeclined: true })]),
    set("a", [file("/data/db", "1", { isRestored: true })]),
  ];
  const changed = [file("/data/db", "3")];
  expect([onlyStep(sets), onlyStep(sets, changed, ["a"])]).toEqual([[], []]);
  expect([...onlyStep(sets, [], ["a"]), ...onlyStep(sets, changed, ["b"])]).toHaveLength(2);
});

test("a restored copy that another has replaced comes again, and takes the other's place", () => {
  const restored = (id: string) => set(id, [file("/data/db", id, { isRestored: true })]);
  const steps = onlyStep([restored("b1"), restored("a1")], [file("/data/db", "3")], ["a"]);
  expect(steps).toMatchObject([{ copies: [{ set: { id: "a1" } }], earlier: [{ set: { id: "b1" } }] }]);
  expect(() => plan([restored("a1"), restored("a2")], { from: ["a"] })).toThrow("exactly one");
});

test("a copy is from the start only if its journals are too", () => {
  const database = file("/data/db", "1", { isFromStart: true });
  const steps = onlyStep([set("b", [database]), set("a", [database, file("/data/db-wal", "2")])]);
  expect(steps.map(describeStep)).toMatchObject([{ copies: [{ isFromStart: true }, { isFromStart: false }] }]);
});

test("the most specific move wins, and what stays outside volumes is reported", () => {
  const files = ["/app/db", "/app/db-wal", "/app/db2", "/app/up/a", "/app/up/b/c"];
  const moves = ["/app/db=/data/x", "/app/up=/data/up", "/app/up/b=/srv"].map((text) => {
    const [from = "", to = ""] = text.split("=");
    return { from, to };
  });
  const { steps, omissions } = plan(
    [
      set("a", [
        ...files.map((path) => file(path, "1")),
        file("/data/lone-wal", "1", { kind: undefined }),
        file("/data/sea-wal", "1", { kind: "document" }),
      ]),
    ],
    { moves },
  );
  expect(steps.map(({ path }) => path)).toEqual(["/data/x", "/data/up/a", "/data/sea-wal"]);
  expect(omissions).toEqual([
    { path: "/app/db2", reason: undefined },
    { path: "/srv/c", reason: "web has no volume there" },
    { path: "/data/lone-wal", reason: "it is a journal whose database was not saved" },
  ]);
});

test("flags that name nothing, or collide, are refused", () => {
  const sets = [set("a", [file("/app/db", "1"), file("/data/db", "2")])];
  expect(() => plan(sets, { from: ["z"] })).toThrow("--from z");
  expect(() => plan(sets, { moves: [{ from: "/app/d", to: "/data/d" }] })).toThrow("/app/d,");
  expect(() => plan(sets, { moves: [{ from: "/app/db", to: "/data/db" }] })).toThrow("two files");
});

test("a mount that cannot be written is reported only for data", () => {
  const sets = [set("a", [file("/etc/app.conf", "1", { kind: undefined }), file("/etc/app.db", "2")])];
  expect(planSteps(sets, { moves: [], from: [] }, () => notWritable).omissions).toMatchObject([
    { path: "/etc/app.db" },
  ]);
});

/** Plans a restore into a volume that has `present`. */
function planStores(sets: FileSet[], present: WrittenFile[], request: Partial<PlanRequest> = {}) {
  const inspected = plan(sets, request).steps.map((step) => ({
    ...step,
    existing: present.filter(({ path }) => path === step.path),
  }));
  const { steps, omissions } = withoutMixedStores(inspected, request.from ?? []);
  return { copies: steps.flatMap(({ path, copies }) => copies.map((copy) => `${copy.set.id} ${path}`)), omissions };
}

test.each([
  ["MANIFEST-000002", "CURRENT"],
  ["global/pg_control", "base/1/1259"],
  ["seg0/c10.dat", "log/log1.dat"],
])("a store with %s is not merged into another copy of it", (marker, shared) => {
  const sets = [set("a", [file(`/data/db/${marker}`, "1"), file(`/data/db/${shared}`, "2"), file("/data/a", "3")])];
  expect(planStores(sets, [file(`/data/db/${shared}`, "other")])).toEqual({
    copies: ["a /data/a"],
    omissions: [{ path: "/data/db", reason: expect.stringContaining("Move all files of /data/db") }],
  });
  const moves = [{ from: "/data/db", to: "/data/moved" }];
  const { omissions } = planStores(sets, [file(`/data/moved/${shared}`, "other")], { moves });
  expect(omissions).toMatchObject([{ path: "/data/moved" }]);
  // An interrupted restore has left the same file.
  for (const present of [[], [file(`/data/db/${shared}`, "2")]])
    expect(planStores(sets, present).copies).toHaveLength(3);
});

test("a store comes from one container", () => {
  const sets = [
    set("b", [file("/data/db/CURRENT", "1"), file("/data/db/MANIFEST-000004", "2")]),
    set("a", [file("/data/db/CURRENT", "3"), file("/data/db/MANIFEST-000002", "4")]),
  ];
  expect(planStores(sets, [])).toMatchObject({
    copies: [],
    omissions: [{ reason: expect.stringContaining("--from") }],
  });
  expect(planStores(sets, [], { from: ["a"] }).copies).toEqual(["a /data/db/CURRENT", "a /data/db/MANIFEST-000002"]);
});
