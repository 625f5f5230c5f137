import { expect, test } from "bun:test";
import { parse } from "yaml";
import type { OutsideData } from "../../../wherry_api/storage/app_files_api.ts";
import type { Mount } from "../../compose/service/mounts.ts";
import { type AdvisedApp, adviseOn } from "./advice.ts";

const place = (path: string, more: Partial<OutsideData> = {}): OutsideData => ({
  path,
  service: "web",
  isDatabase: path.endsWith(".db"),
  isBesideCode: false,
  kinds: ["picture"],
  containers: 1,
  count: 2,
  bytes: 3000,
  isRunning: true,
  isDismissed: false,
  ...more,
});
const volume = (name: string, path: string, isWritable = true): Mount => ({
  path,
  isWritable,
  identity: { type: "volume", name: `shop_${name}` },
  backing: { type: "claim", name },
});
const app = (more: Partial<AdvisedApp> = {}, ...mounts: Mount[]): AdvisedApp => ({
  name: "shop",
  namespace: "shop",
  isDockerfileApp: true,
  hasOnlySavedFiles: false,
  services: [{ name: "web", mounts }],
  ...more,
});
const commands = (...input: Parameters<typeof adviseOn>) => adviseOn(...input).map(({ command }) => command);

test("one command keeps all places, each outermost directory in a volume of its own", () => {
  const data = ["/app/data/a.db", "/app/data/b.db", "/app/data/pictures", "/srv/data", "/app/My Files"];
  expect(
    commands(
      app({}, volume("data", "/data")),
      data.map((path) => place(path)),
    ),
  ).toEqual([
    "wherry deploy --name shop --saved-files --volume data2:/app/data --volume data3:/srv/data --volume 'my:/app/My Files'",
  ]);
});

test("a Git source gets its own command, and another namespace is named", () => {
  const data = [place("/app/uploads")];
  expect(commands(app({ owner: { type: "source", name: "store" } }), data)).toEqual([
    "wherry source set store --volume uploads:/app/uploads",
  ]);
  expect(commands(app({ namespace: "sites" }), data)[0]).toEndWith(" -n sites");
});

test("a Compose app gets lines for its file, wherever that is", () => {
  const data = [place("/app/uploads"), place("/app/uploads", { service: "worker" })];
  const compose = { isDockerfileApp: false };
  expect(parse(commands(app(compose), data)[0] ?? "")).toEqual({
    services: { web: { volumes: ["uploads:/app/uploads"] }, worker: { volumes: ["uploads2:/app/uploads"] } },
    volumes: { uploads: null, uploads2: null },
  });
  expect(adviseOn(app({ ...compose, hasOnlySavedFiles: true }), data)[0]?.advice).toContain("Edit files");
  expect(adviseOn(app({ ...compose, owner: { type: "source", name: "s" } }), data)[0]?.advice).toContain("push");
});

test.each([
  place("/app/shop.db", { isBesideCode: true }),
  place("/shop.db"),
  place("/app/a:ro"),
  place("/app/$HOME"),
  place("/app/a\n  privileged: true"),
  place("/app/\u001b[2J\u202e"),
])("no volume is advised for %j", (one) => {
  const [notice, other] = adviseOn(app(), [one]);
  expect([notice?.code, notice?.command, other]).toEqual([
    "DataBesideCode",
    "wherry files shop --to shop-files",
    undefined,
  ]);
  expect(notice?.text).toMatch(/^[ -~]+$/);
});

test("data whose path is now in a writable volume is to be restored", () => {
  const data = [place("/app/uploads/2026", { isRunning: false })];
  const codeWith = (mount: Mount) => adviseOn(app({}, mount), data).map(({ code }) => code);
  expect(commands(app({}, volume("uploads", "/app/uploads")), data)).toEqual(["wherry files shop --restore"]);
  expect(codeWith(volume("uploads", "/app/uploads", false))).toEqual(["DataOutsideVolumes"]);
  expect(codeWith(volume("uploads", "/app/up"))).toEqual(["DataOutsideVolumes"]);
});

test("a database beside the code comes first, and is moved only into a volume for data", () => {
  const data = [place("/app/media"), place("/app/my shop.db", { isBesideCode: true })];
  expect(commands(app({}, volume("public", "/app/public")), data)[0]).toBe("wherry files shop --to shop-files");
  expect(adviseOn(app({}, volume("data", "/data")), data)[0]).toMatchObject({
    advice: expect.stringContaining("use /data/my shop.db"),
    command: "wherry files shop --restore --move '/app/my shop.db=/data/my shop.db'",
  });
});

test("a database that only stopped containers have is not said to be in use", () => {
  const data = [place("/app/shop.db", { isBesideCode: true, isRunning: false })];
  expect(adviseOn(app({}, volume("data", "/data")), data)).toMatchObject([
    { text: expect.stringContaining("had data"), advice: expect.stringContaining("If the app now uses /data/shop.db") },
  ]);
});

test("dismissed data is named only by the deploy that gives it a volume", () => {
  const data = [place("/app/uploads", { isDismissed: true })];
  expect(commands(app(), data)).toEqual([]);
  expect(commands(app({}, volume("uploads", "/app/uploads")), data)).toEqual(["wherry files shop --restore"]);
});

test("a volume inside a place gets the command that restores, and only what it misses is still lost", () => {
  const codes = (parts: string[]) =>
    adviseOn(app({}, volume("uploads", "/app/uploads")), [place("/app", { parts })]).map(({ code }) => code);
  expect(codes(["/app/uploads/2027"])).toEqual(["DataToRestore"]);
  expect(codes(["/app/uploads", "/app/avatars"])).toEqual(["DataOutsideVolumes", "DataToRestore"]);
  expect(codes(["/app/avatars"])).toEqual(["DataOutsideVolumes"]);
});
