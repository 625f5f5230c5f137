/** Packages a stand-in for the executable, serves the files on loopback, and pipes their install.sh into sh. */
import { afterAll, beforeAll, beforeEach, expect, test } from "bun:test";
import { execFileSync, spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { zipEntries } from "../scripts/zip.ts";
import { processArchitecture } from "../src/env/architecture.ts";
import { buildPauseBinary } from "../src/node/docker/pause_image.ts";
import { isPlainUrl } from "./packages.ts";
import { clientPlatforms } from "./platforms.ts";

const scratch = mkdtempSync(join(tmpdir(), "wherry-release-"));
const served = new Map<string, Buffer>();
const server = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  fetch(request) {
    const file = served.get(new URL(request.url).pathname.replace(/^\/(v1\.2\.3|mirror)\//, ""));
    return file === undefined ? new Response("Not found", { status: 404 }) : new Response(new Uint8Array(file));
  },
});
const options = { downloadUrl: `${server.url}v1.2.3/`, homepage: "https://example.com/wherry" };
const architecture = processArchitecture();
const [deb, archive] = [`wherry_1.2.3_${architecture}.deb`, `wherry-1.2.3-linux-${architecture}.tar.xz`];
let dist = "";

function writeScripts(scripts: Readonly<Record<string, string>>): string {
  const directory = mkdtempSync(join(scratch, "bin-"));
  for (const [name, text] of Object.entries(scripts))
    writeFileSync(join(directory, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  return directory;
}

/** The stand-in is a copy of env, which is small, has an ELF header, and runs its first argument from the PATH. */
const commands = writeScripts({
  version: `echo '{"clientVersion":{"version":"1.2.3+g0123abcd"}}'`,
  ...{ licenses: "echo text", manual: "echo text", completion: "echo text" },
  // The archive is installed only if this passes, so no test can write outside its own root.
  doctor: '[ -n "$HAS_OWN_ROOT" ]',
});

const clientScript = (platform: string) => `# ${platform}\necho clientOnly`;
const clientDirectory = writeScripts(Object.fromEntries(clientPlatforms.map((name) => [name, clientScript(name)])));
const clients = Object.fromEntries(clientPlatforms.map((name) => [name, join(clientDirectory, name)]));

function build(umask: string, env: Readonly<Record<string, string>> = {}): string {
  const directory = mkdtempSync(join(scratch, "dist-"));
  const [native, foreign] = [join(directory, "wherry"), join(directory, "wherry-foreign")];
  cpSync("/usr/bin/env", native, { dereference: true });
  writeFileSync(foreign, buildPauseBinary(architecture === "amd64" ? "arm64" : "amd64"), { mode: 0o755 });
  const code = `process.umask("${umask}");
    require("./packages.ts").writePackages(...${JSON.stringify([native, directory, [foreign], { ...options, clients }])})`;
  const settings = { cwd: import.meta.dirname, env: { PATH: `${commands}:${process.env.PATH}`, ...env } };
  execFileSync(process.execPath, ["-e", code], settings);
  return directory;
}

/** The installer's whole PATH, apart from the stubs. It does not have this host's apt-get. */
const tools = join(scratch, "tools");
beforeAll(() => {
  dist = build("022");
  mkdirSync(tools);
  const names = "cat chmod cmp cp curl dirname getconf grep gzip mkdir mktemp mv od rm sed sha256sum sync tar uname xz";
  for (const name of names.split(" ")) symlinkSync(Bun.which(name) ?? `/usr/bin/${name}`, join(tools, name));
});
beforeEach(() => {
  for (const name of readdirSync(dist)) served.set(name, readFileSync(join(dist, name)));
});
afterAll(async () => {
  await server.stop(true);
  rmSync(scratch, { recursive: true, force: true });
});

const published = (name: string) => readFileSync(join(dist, name));

/** `stubs` replace programs. `installed` is what apt-get was given, or the executable under the root. */
async function install(kind: "deb" | "archive", flags = ["--yes"], stubs: Readonly<Record<string, string>> = {}) {
  const directory = mkdtempSync(join(scratch, "host-"));
  const [root, temporary] = [join(directory, "root"), join(directory, "tmp")];
  const result = kind === "deb" ? root : join(root, "usr/local/bin/wherry");
  mkdirSync(temporary);
  const aptGet = `for last; do :; done; [ "$1" != install ] || cp "$last" ${root}`;
  const PATH = [writeScripts({ id: "echo 0", dpkg: "", "apt-get": aptGet, ...stubs }), commands, tools].join(":");
  const child = Bun.spawn(["/bin/sh", "-s", "--", ...(kind === "deb" ? [] : ["--root", root]), ...flags], {
    cwd: directory,
    env: { PATH, TMPDIR: temporary, HAS_OWN_ROOT: kind === "deb" ? "" : "1" },
    stdin: new Uint8Array(served.get("install.sh") ?? []),
    stderr: "pipe",
  });
  const [code, out, error] = await Promise.all([
    child.exited,
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
  ]);
  expect(readdirSync(temporary)).toEqual([]);
  return { code, out, error, installed: existsSync(root) ? readFileSync(result) : undefined };
}

const failure = (text: string, code = 1) => ({ code, error: expect.stringContaining(text), installed: undefined });

test("two builds give the same files, whatever the time, the directory, the umask and the time zone", async () => {
  // File times have a resolution of one second.
  await Bun.sleep(1000 - (Date.now() % 1000));
  const again = build("077", { TZ: "Asia/Tokyo", LC_ALL: "C.UTF-8" });
  expect(readFileSync(join(again, "SHA256SUMS"), "utf8")).toBe(published("SHA256SUMS").toString());
  const checked = execFileSync("sha256sum", ["--check", "SHA256SUMS"], { cwd: again, encoding: "utf8" });
  expect(checked.match(/: OK$/gm)).toHaveLength(11);
});

test("the Debian package names the homepage", () => {
  const field = execFileSync("dpkg-deb", ["--field", join(dist, deb), "Homepage"], { encoding: "utf8" });
  expect(field).toBe(`${options.homepage}\n`);
});

test.each([
  ["x86_64", "wherry_1.2.3_amd64.deb"],
  ["aarch64", "wherry_1.2.3_arm64.deb"],
])("on %s with apt, the script installs %s", async (machine, name) => {
  const uname = `if [ "$1" = -m ]; then echo ${machine}; else echo Linux; fi`;
  expect(await install("deb", ["--yes"], { uname })).toMatchObject({ code: 0, installed: published(name) });
});

test("with --root or --no-deb, the script uses the archive", async () => {
  expect(await install("archive")).toMatchObject({ code: 0, installed: published("wherry") });
  expect((await install("deb", ["--no-deb", "--dry-run"])).out).toContain(archive);
});

test("--from replaces the published address with another URL or a directory", async () => {
  const mirrored = await install("deb", ["--yes", `--from=${server.url}mirror`]);
  expect(mirrored).toMatchObject({ code: 0, out: expect.stringContaining(`/mirror/${deb}`) });
  served.delete(deb);
  expect(await install("deb", ["--yes", "--from", dist])).toMatchObject({ code: 0, installed: published(deb) });
  expect(await install("deb", ["--from", dist, archive])).toMatchObject(failure("got both", 2));
});

test.each(["--from", "--root"])("an empty or missing value of %s is rejected", async (flag) => {
  for (const args of [[flag], [flag, ""], [`${flag}=`]])
    expect(await install("deb", ["--yes", ...args])).toMatchObject(failure(`${flag} requires`, 2));
});

test("nothing is installed in a dry run, or without a confirmation", async () => {
  expect(await install("deb", ["--yes", "--dry-run"])).toMatchObject({ code: 0, installed: undefined });
  expect(await install("deb", [])).toMatchObject(failure("use --yes", 2));
});

test("the script fails if apt-get cannot install the package", async () => {
  expect(await install("deb", ["--yes"], { "apt-get": "exit 100" })).toMatchObject(failure("apt-get cannot install"));
});

test.each([
  ["deb", deb],
  ["archive", archive],
] as const)("a truncated, altered, empty or missing %s installs nothing", async (kind, name) => {
  const whole = published(name);
  const altered = Buffer.from(whole.map((byte, at) => (at === whole.length >> 1 ? byte ^ 1 : byte)));
  for (const content of [whole.subarray(0, -1), altered, Buffer.alloc(0)]) {
    served.set(name, content);
    expect(await install(kind)).toMatchObject(failure(`${name} is incomplete or was altered`));
  }
  served.delete(name);
  expect(await install(kind)).toMatchObject(failure(`cannot get ${options.downloadUrl}${name}`));
});

test.each([
  ["is truncated", (text: string) => text.slice(0, 70), "lists no package"],
  ["is a web page", () => "<html>Sign in</html>", "lists no package"],
  ["names a path", (text: string) => text.replaceAll("  ", "  ../"), "lists no package"],
  ["has two versions", (text: string) => text + text.replaceAll("1.2.3", "1.2.4"), "lists several versions"],
])("nothing is installed if SHA256SUMS %s", async (_, edit, message) => {
  served.set("SHA256SUMS", Buffer.from(edit(published("SHA256SUMS").toString())));
  expect(await install("deb")).toMatchObject(failure(message));
});

/** Installs on a host that has only these programs, such as macOS, which lacks sha256sum. */
function installClient(host: string, flags: readonly string[] = [], before: Readonly<Record<string, string>> = {}) {
  const [system, machine, hasArm = "0"] = host.split(" ");
  const bin = writeScripts(before);
  const stubs = writeScripts({
    uname: `if [ "$1" = -m ]; then echo ${machine}; else echo ${system}; fi`,
    sysctl: `echo ${hasArm}`,
    shasum: `[ "$*" = "-a 256" ] && ${tools}/sha256sum`,
  });
  for (const name of "chmod cp getconf grep gzip mkdir mktemp mv rm tar".split(" "))
    symlinkSync(join(tools, name), join(stubs, name));
  const args = [join(dist, "install.sh"), "--yes", "--from", dist, "--bin-dir", bin, ...flags];
  const { status, stdout, stderr } = spawnSync("/bin/sh", args, { env: { PATH: stubs }, encoding: "utf8" });
  const installed = readdirSync(bin).map((name) => `${name}: ${readFileSync(join(bin, name), "utf8").split("\n")[1]}`);
  return { code: status, out: stdout, error: stderr, installed: installed[0] && installed.join() };
}

test.each([
  ["Darwin arm64", [], "darwin-arm64"],
  ["Darwin x86_64", [], "darwin-amd64"],
  // Under Rosetta.
  ["Darwin x86_64 1", [], "darwin-arm64"],
  ["Linux x86_64", ["--client"], "linux-amd64"],
  ["Linux aarch64", ["--client"], "linux-arm64"],
])("on %s with the flags %j, the script installs or upgrades only the client for %s", (host, flags, platform) => {
  const expected = {
    code: 0,
    error: "",
    out: expect.stringContaining("export PATH="),
    installed: `wherry: # ${platform}`,
  };
  expect(installClient(host, flags)).toEqual(expected);
  expect(installClient(host, flags, { wherry: clientScript("older") })).toEqual(expected);
});

test("the client does not replace a server's executable", () => {
  const { code, error, installed } = installClient("Linux x86_64", ["--client"], { wherry: "# server" });
  expect([code, error, installed]).toEqual([1, expect.stringContaining("is not the client"), "wherry: # server"]);
});

test("no client is installed in a dry run, with a server's flag, on Windows, or from an altered archive", () => {
  expect(installClient("Darwin arm64", ["--dry-run"])).toMatchObject({ code: 0, installed: undefined });
  expect(installClient("Darwin arm64", ["--tune-host"])).toMatchObject(failure("apply only to a server", 2));
  expect(installClient("Linux x86_64")).toMatchObject(failure("--bin-dir requires --client", 2));
  expect(installClient("MINGW64_NT-10.0 x86_64")).toMatchObject(failure("windows_amd64.zip"));
  const altered = mkdtempSync(join(scratch, "altered-"));
  cpSync(join(dist, "SHA256SUMS"), join(altered, "SHA256SUMS"));
  const name = (arch: string) => `wherry-client_1.2.3_darwin_${arch}.tar.gz`;
  cpSync(join(dist, name("amd64")), join(altered, name("arm64")));
  expect(installClient("Darwin arm64", ["--from", altered])).toMatchObject(failure("is incomplete or was altered"));
});

test("the archive for Windows has the executable and the notices", () => {
  const entries = zipEntries(published("wherry-client_1.2.3_windows_amd64.zip"));
  expect([...entries].map(([name, read]) => [name, read().toString()])).toEqual([
    ["wherry.exe", expect.stringContaining("windows-amd64")],
    ["NOTICES", "text\n"],
  ]);
});

test("the Homebrew formula has the address and the checksum of each system's archive", () => {
  const blocks = published("wherry.rb")
    .toString()
    .matchAll(/on_(arm|intel) do\n +url "(.+\/)(.+)"\n +sha256 "(.+)"/g);
  const found = [...blocks].map(([, cpu, url, name, sha256]) => {
    expect([url, published("SHA256SUMS").includes(`${sha256}  ${name}\n`)]).toEqual([options.downloadUrl, true]);
    return `${cpu} ${name?.match(/_([a-z]+_\w+)/)?.[1]}`;
  });
  expect(found).toEqual(["arm darwin_arm64", "intel darwin_amd64", "arm linux_arm64", "intel linux_amd64"]);
});

test("a truncated script runs no command", async () => {
  const script = published("install.sh").toString();
  const [start, end] = [script.indexOf("\n{\n") + 1, script.lastIndexOf("}")];
  expect(script.slice(0, start)).toMatch(/^((#.*)?\n)+$/);
  // With -x, the shell prints each command that it runs.
  for (let length = end; length > start; length -= 97) {
    const { status, stderr } = spawnSync("/bin/sh", ["-x"], { input: script.slice(0, length), env: { PATH: scratch } });
    expect([status, stderr.toString()]).toEqual([2, expect.not.stringMatching(/^\+/m)]);
  }
  served.set("install.sh", Buffer.from(script.slice(0, end)));
  expect(await install("deb")).toMatchObject({ code: 2, installed: undefined });
});

test("only URLs that need no escaping go into the files", () => {
  const plain = ["https://example.com/a/b-c/releases/download/v1.2.3", "http://127.0.0.1:8000", "http://[::1]:80/"];
  const others = ["example.com", "https://example.com/it's", "https://example.com/$&", "https://a/\nb", "https://u@a"];
  expect([...plain, ...others].filter(isPlainUrl)).toEqual(plain);
});

test("only --swap adds swap, and a refusal fails the installation's last step", async () => {
  const stubs = { wherry: 'echo "ran: $*"; [ "$2" != --swap ]' };
  const tuned = await install("deb", ["--yes", "--tune-host"], stubs);
  expect([tuned.code, tuned.out.match(/ran: .*swap/g)]).toEqual([0, ["ran: doctor --offer-swap"]]);
  expect(await install("deb", ["--yes", "--swap"], stubs)).toMatchObject({
    code: 1,
    out: expect.stringMatching(/Secrets .* reach the disk.*ran: doctor --swap/s),
    error: expect.stringContaining("installed, but without the swap file"),
  });
  expect(await install("archive", ["--yes", "--swap"])).toMatchObject(failure("cannot be used with --root", 2));
});
