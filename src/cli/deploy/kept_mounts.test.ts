import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realLocalFiles } from "../../env/real/fs/local_files.ts";
import { IgnoredFiles } from "../builds/ignored_files.ts";
import type { Cli } from "../cli.ts";
import { filesOf } from "./deployed_files.ts";
import { KeptMounts } from "./kept_mounts.ts";

const base = mkdtempSync(`${tmpdir()}/wherry-kept-`);
afterAll(() => rmSync(base, { recursive: true }));

type Texts = Record<string, string>;

interface Deploy {
  /** The source that the app mounts from the server, and its files at the last deploy. "" is the source itself. */
  readonly mounted: string;
  readonly stored: Texts | "writable" | "large";
  /** Its files now, where null is a link. Absent if they cannot be read. */
  readonly live?: Record<string, string | null>;
  readonly own: Texts;
  /** The source in the deployer's Compose file, if it is another. */
  readonly source?: string;
  readonly isJob?: boolean;
  readonly allow?: readonly string[];
  /** What the deployer types on their terminal. */
  readonly answer?: string;
  /** The path of a volume of the same service. */
  readonly volumeAt?: string;
}

async function deploy(given: Deploy) {
  const { mounted, stored, live, own, source = mounted, isJob = false, allow = [], answer, volumeAt = "/data" } = given;
  const directory = mkdtempSync(`${base}/`);
  for (const [path, text] of Object.entries(own)) {
    mkdirSync(dirname(`${directory}/${path}`), { recursive: true });
    writeFileSync(`${directory}/${path}`, text);
  }
  const terminal = {
    inputIsTerminal: answer !== undefined,
    outputIsTerminal: true,
    writeError() {},
    setRaw() {},
    input: () => [Buffer.from(`${answer}\n`)],
  };
  const env = { disk: realDisk, files: realLocalFiles, terminal, runningNodeDataDir: async () => undefined };
  // Safe cast: only these effects are used.
  const cli = { env, flags: { asksAboutHazards: true }, warn: async () => {} } as unknown as Cli;
  const path = `/srv/shop/${mounted}`;
  const isWritable = stored === "writable";
  const files =
    typeof stored === "string"
      ? "tooLarge"
      : Object.entries(stored).map(([path, text]) => ({ path, mode: 0o644, base64: btoa(text) }));
  const kind = mounted.includes(".") ? "file" : "directory";
  const origin = { root: "/srv/shop", directory: "/srv/shop", node: "n1", texts: {} };
  const mounts = new KeptMounts(cli, {
    app: "shop",
    directory,
    isJob,
    allow,
    privateFiles: [],
    ignored: new IgnoredFiles(cli, directory),
    deployed: {
      files: [],
      settings: {},
      origin: { ...origin, mounts: { [path]: { kind, files, isEditable: false } } },
    },
    mounts: [
      {
        service: "web",
        path: "/www/mounted",
        isWritable,
        identity: { type: "path", source: `./${mounted}` },
        backing: { type: "hostPath", node: "n1", path },
      },
      { service: "web", path: volumeAt, isWritable: true, backing: { type: "claim", name: "data" } },
    ],
    async readLive() {
      if (live === undefined) throw new Error("web is not running");
      return Object.entries(live).map(([path, text]) => ({
        path,
        mode: 0o644,
        bytes: text === null ? undefined : Buffer.from(text),
      }));
    },
  });
  const read = await mounts.read(`${directory}/${source}`);
  const isTooLarge = read?.files === "tooLarge" && typeof read.keptAs !== "object";
  if (isTooLarge) throw new Error("the planner refuses a copy that is too large");
  const copy = Object.fromEntries(filesOf(read).map(({ path, bytes }) => [path, Buffer.from(bytes).toString()]));
  return { result: typeof read?.keptAs === "object" ? "in place" : copy, notes: mounts.notes().join("\n") };
}

const rules = { ".gitignore": "*.local\ndata/\n" };
const changed = { mounted: "etc", stored: { routes: "1", "db.local": "old" }, own: { ...rules, "etc/routes": "2" } };

test.each([false, true])("an unchanged directory stays on the server (job: %p)", async (isJob) => {
  for (const code of [{ routes: "1" }, { ".gitkeep": "" }] as Texts[]) {
    const own = Object.fromEntries(Object.entries(code).map(([path, text]) => [`etc/${path}`, text]));
    expect((await deploy({ mounted: "etc", stored: code, own: { ...rules, ...own }, isJob })).result).toBe("in place");
  }
});

test("a changed directory gets the ignored files that the server has now", async () => {
  const live = { routes: "edited", "db.local": "rotated", "smtp.local": "added" };
  const expected = { ...live, routes: "2" };
  for (const stored of [{ ...changed.stored, "gone.local": "deleted" }, { routes: "1" }] as Texts[]) {
    const { result, notes } = await deploy({ ...changed, stored, live, own: { ...changed.own, "etc/smtp.local": "" } });
    expect([result, notes]).toEqual([expected, "shop keeps its own etc/smtp.local, etc/db.local, which Git ignores"]);
  }
});

test.each([
  [undefined, "web is not running"],
  [{ "db.local": "old", "key.local": null }, "links: etc/key.local"],
])("a copy that may lack an ignored file needs consent (%p)", async (live, reason) => {
  const risky = { ...changed, ...(live && { live }) };
  for (const refused of [risky, { ...risky, isJob: true }, { ...risky, answer: "n" }])
    await expect(deploy(refused)).rejects.toThrow(new RegExp(`${reason}.* --allow copy:etc$`));
  for (const consent of [{ allow: ["copy:etc"] }, { answer: "y" }])
    expect((await deploy({ ...risky, ...consent })).result).toEqual({ routes: "2", "db.local": "old" });
});

test("without a .gitignore, the server's files are not needed", async () => {
  expect((await deploy({ ...changed, own: { "etc/routes": "2" } })).result).toEqual({ routes: "2" });
});

test.each([
  ["etc", "etc/db.local", "db.local", (text: string): Texts => ({ "": text })],
  ["etc/db.local", "etc", "", (text: string): Texts => ({ routes: "2", "db.local": text })],
])("a mount of %s supplies the ignored file to a new mount of %s", async (mounted, source, name, expected) => {
  const moved = { mounted, source, stored: { [name]: "old" }, own: { ...changed.own, "etc/db.local": "development" } };
  expect((await deploy({ ...moved, live: { [name]: "rotated" } })).result).toEqual(expected("rotated"));
  expect((await deploy({ ...moved, allow: [`copy:${source}`] })).result).toEqual(expected("old"));
});

test.each(["data/", "*.db"])("a writable directory stays on the server if %s is ignored", async (rule) => {
  const own = { ".gitignore": rule, "data/app.db": "development" };
  for (const deployer of [{ answer: "y" }, { isJob: true }])
    expect(await deploy({ mounted: "data", stored: "writable", own, ...deployer })).toEqual({
      result: "in place",
      notes: expect.stringContaining("keeps its data in data"),
    });
});

test("a job is not promised that its copy replaces a writable file on the server", async () => {
  const { notes } = await deploy({
    mounted: "a.local",
    stored: "writable",
    own: { ...rules, "a.local": "" },
    isJob: true,
  });
  expect(notes).toMatch(/^shop can write to its a.local on the server. If this deploy goes ahead, .* without yours$/);
});

const inTheme = (files: Texts) => ({
  ".gitignore": "license.php\ndist/\n",
  ...Object.fromEntries(Object.entries(files).map(([path, text]) => [`theme/${path}`, text])),
});
const code = { "style.css": "1" };
const unversioned = { "license.php": "key", "dist/a.js": "a" };
const theme = {
  mounted: "theme",
  stored: { ...code, ...unversioned },
  live: { ...code, ...unversioned },
  own: inTheme(code),
};

test.each<Texts>([{ "style.css": "bad" }, { "bad.php": "" }])(
  "a change on the server can be reverted (%p)",
  async (change) => {
    const live = { ...theme.live, ...change };
    const { result, notes } = await deploy({ ...theme, live });
    expect(result).toEqual(theme.live);
    expect(notes.includes("no longer see the server's theme/bad.php")).toBe("bad.php" in change);
    expect((await deploy({ ...theme, live, own: inTheme({ ...code, ...change }) })).result).toBe("in place");
  },
);

test.each([theme.stored, "writable", "large"] as const)(
  "a directory that cannot be read is named (%p)",
  async (stored) => {
    const unread = { mounted: "theme", stored, own: theme.own };
    expect(await deploy(unread)).toEqual({
      result: "in place",
      notes: expect.stringMatching(/^your theme is not deployed: .*web is not running.* --allow copy:theme/),
    });
    expect((await deploy({ ...unread, allow: ["copy:theme"] })).result).toMatchObject(code);
  },
);

test("a writable directory stays until its code changes, and then keeps its ignored files", async () => {
  const writable = { ...theme, stored: "writable", live: { ...theme.live, "cache.css": "" } } as const;
  expect(await deploy(writable)).toEqual({
    result: "in place",
    notes: expect.stringContaining("keeps theme/cache.css"),
  });
  const { result, notes } = await deploy({ ...writable, own: inTheme({ "style.css": "2" }) });
  expect(result).toEqual({ "style.css": "2", ...unversioned });
  expect(notes).toMatch(/no longer see the server's theme\/cache.css.*keeps its own theme\/license.php, theme\/dist/s);
});

test.each([
  [{ isJob: true }, "dist/b.js"],
  [{ answer: "y" }, "dist/b.js"],
  [{ allow: ["replace:theme/dist"] }, "dist/b.js"],
  [{ answer: "n" }, "dist/a.js"],
  [{}, "dist/a.js"],
])("an ignored directory in a mount is kept or replaced as a whole (%p)", async (deployer, bundle) => {
  const { result } = await deploy({ ...theme, ...deployer, own: inTheme({ "style.css": "2", "dist/b.js": "b" }) });
  expect(Object.keys(result)).toEqual([bundle, "license.php", "style.css"]);
});

test("a job's ignored directory is compared with the server's", async () => {
  const dist = { mounted: "theme/dist", stored: { "a.js": "a" }, own: inTheme({ "dist/a.js": "a" }), isJob: true };
  expect((await deploy({ ...dist, live: { "a.js": "edited" } })).result).toEqual({ "a.js": "a" });
  expect((await deploy({ ...dist, live: { "a.js": "a" } })).result).toBe("in place");
});

test("a directory that is too large to copy stays in place, and cannot be changed", async () => {
  const files = { ...code, "screenshot.png": "x".repeat(200_000) };
  const large = { mounted: "theme", stored: "large", live: { ...files, ...unversioned } } as const;
  expect((await deploy({ ...large, own: inTheme(files) })).result).toBe("in place");
  await expect(deploy({ ...large, own: inTheme({ ...files, "style.css": "2" }) })).rejects.toThrow(
    /theme\/style.css differs .* too large .* on the server, such as with git pull.*COPY/,
  );
  // A volume around the mount would hide the image's files.
  await expect(deploy({ ...large, own: inTheme({ ...files, "style.css": "2" }), volumeAt: "/www" })).rejects.toThrow(
    /and deploy again$/,
  );
});

test("an ignored directory that the app lacks is left out without a question", async () => {
  const own = inTheme({ ...code, "dist/a.js": "a" });
  expect(await deploy({ mounted: "theme", stored: code, live: code, own, answer: "y" })).toEqual({
    result: "in place",
    notes: expect.stringContaining("does not get your theme/dist"),
  });
});
