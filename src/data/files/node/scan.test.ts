import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdirSync, renameSync, symlinkSync, utimesSync, writeFileSync } from "node:fs";
import { realClock } from "../../../env/real/clock.ts";
import { dataKindOf } from "./content.ts";
import { png, sqlite, temporaryDirectory, wal, writeFiles } from "./node.test_support.ts";
import { realLayers } from "./real/layers.ts";
import { lastingPlacesOf, placesOf, returningOf } from "./records.ts";
import { type ScanLimits, Scanner } from "./scan.ts";

type Files = Readonly<Record<string, string>>;
interface Options {
  readonly image?: Files;
  readonly isStarting?: boolean;
  /** The other files are from the start. */
  readonly inherited?: readonly string[];
  /** The files of the container that this one continues. Its own are from the start. */
  readonly continues?: Files;
  readonly limits?: ScanLimits;
  prepare?(upper: string, lower: string): void;
}

async function placesLastingFrom(files: Files): Promise<string[]> {
  return lastingPlacesOf((await scan(files)).found);
}

async function scan(
  files: Files,
  { image = { "/app/server.js": "code" }, isStarting, limits, prepare, inherited, continues }: Options = {},
) {
  using directory = temporaryDirectory();
  const upper = `${directory.path}/upper`;
  const lower = `${directory.path}/lower`;
  writeFiles(lower, image);
  writeFiles(upper, files);
  prepare?.(upper, lower);
  const scanner = new Scanner(realLayers, realClock, { directory: upper, lowerDirectories: [lower] }, limits);
  const startEndMs = isStarting || inherited || continues ? Number.POSITIVE_INFINITY : 0;
  const inheritedPlaces: string[] | undefined = continues && (await placesLastingFrom(continues));
  const history = { createdMs: 2_000_000, startEndMs, inherited, inheritedPlaces };
  const { files: found, gaps, tree } = await scanner.scan(history);
  return {
    kinds: Object.fromEntries(found.map(({ path, kind }) => [path, kind ?? "other"])),
    places: placesOf(found).map(({ path, isBesideCode }) => `${path}${isBesideCode ? " beside code" : ""}`),
    asked: placesOf(found).flatMap(({ path, isFromStart }) => (isFromStart ? [] : path)),
    gaps: gaps.map(({ reason }) => reason),
    found,
    tree,
    returning: returningOf(found).map(({ path }) => path),
  };
}

test.each([
  ["a", "\xff\xd8\xff\xe0", "picture"],
  ["a", "RIFF\n\0\0\0WEBP", "picture"],
  ["a", "\0\0\0\x1cftypavif", "picture"],
  ["a", '<?xml version="1.0"?>\n<!-- logo -->\n<svg xmlns="">', "picture"],
  ["a", "%PDF-1.7", "document"],
  ["a", `PK\x03\x04${"\0".repeat(26)}[Content_Types].xml`, "document"],
  ["a", "\0\0\0\x20ftypisom", "media"],
  ["a", "ID3\x04", "media"],
  ["a.sql.gz", "\x1f\x8b\x08", "archive"],
  ["a.png", "<!doctype html><html><svg >", undefined],
  ["a.txt", "BMW and ID3 tags", undefined],
  ["a.pyc", "\xcb\r\r\n", undefined],
  ["a.js.gz", "\x1f\x8b\x08", undefined],
  ["app.log.1.gz", "\x1f\x8b\x08", undefined],
  ["a.jar", "PK\x03\x04", undefined],
] as const)("the content decides the kind: %s %j", (name, head, kind) => {
  expect(dataKindOf(name, Buffer.from(head, "latin1"))).toBe(kind);
});

test("directories for temporary files, caches and logs are skipped", async () => {
  const skipped = ["/tmp", "/app/tmp", "/app/.next/server", "/root/.cache", "/var/log", "/app/storage/framework"];
  skipped.push("/etc/s6/gitea/supervise", "/root/.java/fonts", "/home/app/.config/psysh");
  skipped.push("/app/static/CACHE", "/app/Logs");
  const files = Object.fromEntries([...skipped, "/app/templates"].map((directory) => [`${directory}/a`, png]));
  expect((await scan({ ...files, "/root/.bash_history": "ls" })).kinds).toEqual({ "/app/templates/a": "picture" });
});

test.each(["/tmp", "/app/.next/standalone", "/app/.next/cache/a", "/app/node_modules/.prisma/client"])(
  "a database in %s is data",
  async (directory) => {
    const { kinds, places } = await scan({ [`${directory}/db`]: sqlite, [`${directory}/db-wal`]: wal });
    expect(Object.values(kinds)).toEqual(["database", "database"]);
    expect(places).toEqual([`${directory}/db`]);
  },
);

test("a database in a skipped directory does not make data of its neighbours", async () => {
  expect((await scan({ "/tmp/db": sqlite, "/tmp/upload": png })).returning).toEqual(["/tmp/db"]);
});

test("any format is data in a directory without code, but only databases and uploads are beside code", async () => {
  const files = { "/app/notes/a.txt": "milk", "/app/state.json": "{}", "/app/notes/a.pid": "1", "/app/x/LOCK": "" };
  expect(await scan(files)).toMatchObject({
    places: ["/app/notes"],
    returning: ["/app/notes/a.txt", "/app/state.json"],
  });
});

test("a lock file goes with its directory's data, unless it is the ID of a process", async () => {
  const kept = { "/data/a": "a", "/data/cache/.lock": "", "/data/install.lock": "1", "/data/setup.lock": "done" };
  const files = { ...kept, "/data/server.lock": "7\n", "/data/server.pid": "7 host", "/other/install.lock": "" };
  expect((await scan(files, { inherited: ["/data/a", "/data/install.lock"] })).returning).toEqual(Object.keys(kept));
});

const block = (head: string) => head.padEnd(4096, "\0");
const hsqldb = (name: string) => ({ [`${name}.properties`]: "#HSQL Database Engine 2.7.4", [`${name}.script`]: "SET" });

test.each<[string, Files, Files, string]>([
  ["merges a journal", { "/data/db": "", "/data/db-wal": wal }, { "/data/db": sqlite }, "/data/db"],
  ["merges one beside the code", { "/app/db": "", "/app/db-wal": wal }, { "/app/db": sqlite }, "/app/db"],
  ["merges one in /tmp", { "/tmp/db": "", "/tmp/db-wal": wal }, { "/tmp/db": sqlite }, "/tmp/db"],
  ["renames a database", { "/data/v1": sqlite }, { "/data/v2": sqlite }, "/data/v2"],
  ["renames every file", { "/store/1/3.log": "a" }, { "/store/2/5.ldb": "a" }, "/store"],
  ["renames a store's files", { "/tmp/db/MANIFEST-000002": "a" }, { "/tmp/db/MANIFEST-000004": "a" }, "/tmp/db"],
  ["merges HSQLDB's log", { ...hsqldb("/app/db"), "/app/db.log": "INSERT" }, hsqldb("/app/db"), "/app/db.script"],
])("what was put back as data stays data if the start %s", async (_, continues, files, place) => {
  expect((await scan(files, { continues })).asked).toEqual([place]);
});

test("data beside the code or in /tmp does not make data of what a later start writes there", async () => {
  const continues = { "/app/upload": png, "/app/db": sqlite, "/tmp/db": sqlite };
  expect((await scan({ "/app/logo": png, "/app/new": sqlite, "/tmp/new": sqlite }, { continues })).asked).toEqual([]);
});

const engines: [string, Files, string][] = [
  ["H2", { "/db.mv.db": block("H:2,block:4,blockSize:1000") }, "/db.mv.db"],
  ["HSQLDB", { ...hsqldb("/db"), "/db.log": "INSERT" }, "/db.script"],
  ["DuckDB", { "/db": block("12345678DUCK"), "/db.wal": "rows" }, "/db"],
  ["Bolt", { "/db": block(`${"\0".repeat(16)}\xed\xda\x0c\xed`) }, "/db"],
  ["LMDB", { "/db": block(`${"\0".repeat(16)}\xde\xc0\xef\xbe`) }, "/db"],
  ["Berkeley DB", { "/db": block(`${"\0".repeat(12)}b1\x05\0`) }, "/db"],
  ["LevelDB", { "/db/3.log": "rows", "/db/CURRENT": "a", "/db/MANIFEST-000002": "a" }, "/db"],
  ["Derby", { "/db/log/log1.dat": "rows", "/db/seg0/c10.dat": "a", "/db/service.properties": "a" }, "/db"],
];

for (const directory of ["/app", "/tmp", "/app/node_modules/a"])
  test.each(engines)(`a database of %s in ${directory} is data, with all of its files`, async (_, own, place) => {
    const files = Object.fromEntries(Object.entries(own).map(([path, text]) => [directory + path, text]));
    const { asked, returning } = await scan(files);
    expect([asked, returning]).toEqual([[directory + place], Object.keys(files).sort()]);
    expect(await scan(files, { isStarting: true })).toMatchObject({ asked: [], returning });
  });

test("what a package manager has installed is not data", async () => {
  const installed = { "/usr/share/nano/c.nanorc": "a", "/usr/share/doc/nano/a.gz": "\x1f\x8b\x08", "/etc/ssl/a": "a" };
  const files = { ...installed, "/var/lib/shop/a": "a", "/usr/src/app/uploads/a": png };
  const image = { "/usr/src/app/server.js": "code" };
  const { asked } = await scan({ ...files, "/var/lib/dpkg/status": "Package: nano" }, { image });
  expect(asked).toEqual(["/usr/src/app/uploads", "/var/lib/shop"]);
  expect((await scan(files, { image })).asked).toContain("/usr/share/nano");
});

test("Node-RED's /data is taken whole once a flow is saved, with its directories and links", async () => {
  const image = { "/usr/src/node-red/red.js": "code", "/data/flows.json": "[]" };
  const files = { "/data/settings.js": "code", "/data/node_modules/a/a.js": "code", "/data/empty": "", "/etc/a": "a" };
  const prepare = (upper: string) => {
    mkdirSync(`${upper}/data/lib`, 0o700);
    symlinkSync("a", `${upper}/data/node_modules/b`);
  };
  expect(await scan(files, { image, prepare, isStarting: true })).toMatchObject({ places: [], returning: [] });
  const used = { ...files, "/data/flows.json": "[{}]" };
  const { places, returning, tree } = await scan(used, { image, prepare, inherited: ["/data/flows.json"] });
  expect(places).toEqual(["/data"]);
  expect(returning).toEqual(Object.keys(used).sort());
  expect(tree).toMatchObject([
    { path: "/data" },
    { path: "/data/lib", mode: 0o700 },
    { path: "/data/node_modules" },
    { path: "/data/node_modules/a" },
    { path: "/data/node_modules/b", target: "a" },
    { path: "/etc" },
  ]);
});

test.each(["settings.js", "config.php", "local_settings.py", "themes/main.css", "index.php"])(
  "a store is taken whole although its start wrote %s",
  async (name) => {
    const files = { [`/config/${name}`]: "code", "/config/.key": "secret", "/config/flows.json": "[{}]" };
    const { places, returning } = await scan(files, { inherited: ["/config/flows.json"] });
    expect([places, returning]).toEqual([["/config"], Object.keys(files).sort()]);
  },
);

test.each([
  ["many files", Array.from({ length: 11 }, (_, index) => `/site/${index}/a.php`), "/site/compiled.json"],
  ["an entry point", ["/site/server.js"], "/site/compiled.json"],
  ["a module", ["/site/shop.py"], "/site/__pycache__/shop.pyc"],
  ["a module", ["/site/shop.py"], "/site/shop.pyc"],
])("code that the start wrote is not data: %s, %j, and later %s", async (_, code, later) => {
  const files = Object.fromEntries([...code, later].map((path) => [path, "code"]));
  expect((await scan(files, { inherited: [later] })).places).toEqual([]);
});

const fromStart = { "/app/.initialized": "", "/app/static/a.css": "a", "/etc/shop/key": "secret" };

test.each([
  ["/app/db", sqlite, ["/app/db"]],
  ["/app/instance/db", sqlite, ["/app/instance/db"]],
  ["/data/notes", "milk", ["/data"]],
  ["/app/state.json", "{}", []],
])("all that the start wrote comes back with %s, and is not data", async (path, text, places) => {
  const files = { ...fromStart, [path]: text };
  const skipped = { "/tmp/a": "a", "/app/logs/a": "a", "/app/server.pid": "7" };
  const prepare = (upper: string) => {
    mkdirSync(`${upper}/app/uploads`);
    symlinkSync("static", `${upper}/app/link`);
  };
  const { returning, asked, tree } = await scan({ ...files, ...skipped }, { inherited: [path], prepare });
  expect([returning, asked]).toEqual([Object.keys(files).sort(), places]);
  expect(tree?.map((entry) => entry.path)).toEqual(expect.arrayContaining(["/app/link", "/app/uploads"]));
});

test("a service that has changed nothing after its start gets no files", async () => {
  expect(await scan(fromStart, { isStarting: true })).toMatchObject({ returning: [], tree: [] });
});

test("installed packages do not come back with the data", async () => {
  const files = { "/usr/bin/nano": "a", "/var/lib/dpkg/status": "Package: nano", "/data/a": "a" };
  expect((await scan(files)).returning).toEqual(["/data/a"]);
});

test("a reader does not change a database of the start", async () => {
  const files = { "/app/db": sqlite, "/app/db-wal": wal, "/app/db-shm": "x" };
  expect(placesOf((await scan(files, { inherited: ["/app/db-shm"] })).found)).toMatchObject([{ isFromStart: true }]);
});

test("the pages that Next.js regenerates are not data", async () => {
  const pages = ["/app/.next/server/app/blog/a.html", "/app/.next/standalone/.next/server/app/blog/a.segments/b.rsc"];
  expect((await scan(Object.fromEntries(pages.map((path) => [path, "page"])))).found).toEqual([]);
});

test("only a change of a directory that was looked at calls for a new scan", async () => {
  using directory = temporaryDirectory();
  writeFiles(directory.path, { "/app/media/a": png, "/tmp/a": "" });
  const scanner = new Scanner(realLayers, realClock, { directory: directory.path, lowerDirectories: [] });
  expect(await scanner.hasChanged()).toBe(true);
  await scanner.scan({ createdMs: 0, startEndMs: 0 });
  writeFiles(directory.path, { "/tmp/b": "" });
  expect(await scanner.hasChanged()).toBe(false);
  // A ctime is as coarse as the kernel's tick.
  for (let count = 0; !(await scanner.hasChanged()); count++)
    writeFiles(directory.path, { [`/app/media/${count}`]: png });
});

test("of what a container made as it started, only databases are data", async () => {
  const { kinds } = await scan(
    { "/app/static/a.png": png, "/app/db": sqlite, "/sbin/mounted": "" },
    { isStarting: true },
  );
  expect(kinds).toEqual({ "/app/static/a.png": "other", "/app/db": "database", "/sbin/mounted": "other" });
});

test("a journal counts with its database, even if that is still empty", async () => {
  const { found, places } = await scan({
    "/app/db": "",
    "/app/db-wal": wal,
    "/app/db-shm": "x",
    "/app/my-journal": "x",
  });
  expect(found.map(({ path, kind, journalOf }) => [path, kind, journalOf])).toEqual([
    ["/app/db", "database", undefined],
    ["/app/db-shm", "database", "/app/db"],
    ["/app/db-wal", "database", "/app/db"],
    ["/app/my-journal", undefined, undefined],
  ]);
  expect(places).toEqual(["/app/db beside code"]);
});

test("a file that was only copied up is left out, unless its journal has changes", async () => {
  const image = { "/app/logo": png, "/app/opened": sqlite, "/app/written": sqlite };
  const journals = { "/app/opened-wal": "", "/app/opened-shm": "x", "/app/written-wal": wal };
  const prepare = (upper: string, lower: string) => {
    for (const path of Object.keys(image)) for (const layer of [upper, lower]) utimesSync(`${layer}${path}`, 1, 1);
    utimesSync(`${upper}/app/unpacked`, 1, 1);
  };
  const { kinds } = await scan({ ...image, ...journals, "/app/unpacked": png }, { image, prepare });
  expect(Object.keys(kinds).filter((path) => kinds[path] !== "other")).toEqual([
    "/app/unpacked",
    "/app/written",
    "/app/written-wal",
  ]);
  expect(kinds).not.toContainKey("/app/logo");
});

test.each<[string, Files, string]>([
  ["/app/media/2027/01/a", {}, "/app/media"],
  ["/app/uploads/1/a", { "/app/uploads/.gitkeep": "x", "/app/uploads/samples/b.png": png }, "/app/uploads"],
  ["/app/public/uploads/a", { "/app/public/logo.png": png }, "/app/public/uploads"],
  ["/app/public/uploads/a", {}, "/app/public/uploads"],
  ["/app/public/a", {}, "/app/public"],
  ["/app/lib/a", { "/app/lib/deep/er/util.rb": "code" }, "/app/lib beside code"],
  ["/app/storage/app/public/a", { "/app/storage/framework/views/.gitignore": "*" }, "/app/storage/app"],
  ["/var/lib/shop/files/a", {}, "/var/lib/shop"],
  [
    "/app/uploads/a",
    { "/app/uploads/index.html": "", "/app/uploads/1/index.php": "<?php\n// Silence\n" },
    "/app/uploads",
  ],
  ["/app/files/a", { "/app/files/index.html": "<html><title>403 Forbidden</title></html>" }, "/app/files"],
  ["/app/admin/a", { "/app/admin/index.php": "<?php // Admin\nrequire '../a.php';" }, "/app/admin beside code"],
  ["/etc/a", {}, "/etc beside code"],
  ["/a", {}, "/ beside code"],
])("the place of %s hides no code", async (path, image, place) => {
  expect((await scan({ [path]: png }, { image: { "/app/server.js": "code", ...image } })).places).toEqual([place]);
});

test("a database is beside code if its directory has code, also code that was fetched at the start", async () => {
  const files = { "/app/prisma/dev.db": sqlite, "/app/data/db": sqlite, "/site/db": sqlite, "/site/main.py": "code" };
  const { places } = await scan(files, { image: { "/app/prisma/schema.prisma": "model" }, isStarting: true });
  expect(places).toEqual(["/app/data/db", "/app/prisma/dev.db beside code", "/site/db beside code"]);
});

test("links and FIFOs are skipped, and a name that is not UTF-8 is reported", async () => {
  const prepare = (upper: string, lower: string) => {
    symlinkSync(`${lower}/app`, `${upper}/app/directory`);
    symlinkSync(`${lower}/app/server.js`, `${upper}/app/file`);
    execFileSync("mkfifo", [`${upper}/app/fifo`]);
    writeFileSync(Buffer.from(`${upper}/app/caf\xe9`, "latin1"), "x");
  };
  expect(await scan({ "/app/two\nlines": png }, { prepare })).toMatchObject({
    found: [{ path: "/app/two\nlines", kind: "picture" }],
    gaps: ["unreadable"],
  });
});

test("a directory that became a link, or a file that became a FIFO, is not opened", async () => {
  using directory = temporaryDirectory();
  const upper = `${directory.path}/upper`;
  writeFiles(upper, { "/uploads/a": png });
  renameSync(`${upper}/uploads`, `${directory.path}/outside`);
  symlinkSync(`${directory.path}/outside`, `${upper}/absolute`);
  symlinkSync("../outside", `${upper}/relative`);
  execFileSync("mkfifo", [`${upper}/fifo`]);
  for (const path of ["/absolute/a", "/relative/a", "/fifo"])
    expect(await realLayers.open(upper, path)).toBeUndefined();
  for (const path of ["/absolute", "/relative", "/fifo"]) expect(await realLayers.list(upper, path, 9)).toBeUndefined();
});

test("each limit is reported, and a large tree does not hide the database beside it", async () => {
  const files = { ...Object.fromEntries([1, 2, 3, 4, 5].map((n) => [`/app/a/${n}`, png])), "/app/z.db": sqlite };
  const limits = { entries: 100, depth: 9, timeMs: 60_000 };
  const few = await scan(files, { limits: { ...limits, entries: 5 } });
  expect([few.found.length, few.kinds["/app/z.db"], few.gaps]).toEqual([3, "database", ["entries"]]);
  expect((await scan(files, { limits: { ...limits, depth: 2 } })).gaps).toEqual(["entries"]);
  expect((await scan(files, { limits: { ...limits, timeMs: -1 } })).gaps).toEqual(["time"]);
});
