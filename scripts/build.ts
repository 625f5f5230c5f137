/**
 * Builds the executable dist/wherry: `bun scripts/build.ts [--arch ARCH] [--packages] [--outfile FILE]`.
 * - `--arch` is amd64 or arm64. If it is not the host's architecture, the output is dist/wherry-linux-ARCH.
 * - `--packages` also writes install.sh, SHA256SUMS, and a .deb and a .tar.xz for the host's architecture and for ARCH.
 *   It also writes an archive of each client and, with `--download-url`, the Homebrew formula.
 * - `--client PLATFORM` builds only that client, such as windows-amd64, as dist/wherry-client-PLATFORM. It is
 *   repeatable, and "all" builds every client.
 * - `--download-url URL` is where those files will be published, and `--homepage URL` goes into the .deb.
 * - `--version VERSION` overrides the version that is derived from git.
 */

import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import type { BunPlugin } from "bun";
import { buildVersion, lastCommit } from "../packaging/build_version.ts";
import { unpackBunRuntime } from "../packaging/bun_runtime.ts";
import { withValidSignature } from "../packaging/mach_o.ts";
import { collectNotices } from "../packaging/notices.ts";
import { isPlainUrl, writePackages } from "../packaging/packages.ts";
import { type ClientPlatform, clientPlatforms, executableSuffix, type Platform } from "../packaging/platforms.ts";
import { readPages } from "../src/cli/manual/pages.ts";
import { type Architecture, parseArchitecture, processArchitecture } from "../src/env/architecture.ts";
import { realDisk } from "../src/env/real/fs/disk.ts";
import { bundleConsole } from "../src/server/process/bundled_console.ts";
import { version as release } from "../src/server/version.ts";

const root = join(import.meta.dirname, "..");
const { values } = parseArgs({
  options: {
    arch: { type: "string" },
    baseline: { type: "boolean", default: false },
    client: { type: "string", multiple: true },
    packages: { type: "boolean", default: false },
    "download-url": { type: "string" },
    homepage: { type: "string" },
    outfile: { type: "string" },
    version: { type: "string" },
  },
});

function usageError(message: string): never {
  console.error(`error: ${message}`);
  process.exit(2);
}

const host = processArchitecture();
const target =
  parseArchitecture(values.arch ?? host) ?? usageError(`--arch must be amd64 or arm64, not "${values.arch}"`);
const nameOf = (architecture: Architecture) => (architecture === host ? "wherry" : `wherry-linux-${architecture}`);
const outfile = resolve(values.outfile ?? join(root, "dist", nameOf(target)));
const outfiles = new Map([[target, outfile]]);
// Packaging runs the host's executable to get the man page and the completions.
const hostOutfile = target === host ? outfile : join(dirname(outfile), nameOf(host));
if (values.packages && target !== host) {
  if (hostOutfile === outfile)
    usageError(`--packages writes the ${host} executable to ${outfile}; use another --outfile`);
  outfiles.set(host, hostOutfile);
}
const clientNames = values.client ?? (values.packages ? ["all"] : []);
for (const name of clientNames)
  if (!["all", ...clientPlatforms].includes(name))
    usageError(`--client must be all or one of ${clientPlatforms.join(", ")}, not "${name}"`);
const clients = clientPlatforms.filter((platform) => clientNames.includes("all") || clientNames.includes(platform));
if (values.client !== undefined) {
  if (values.packages || values.arch !== undefined) usageError("--client cannot be used with --packages or --arch");
  outfiles.clear();
}
/** Several clients go into the directory of --outfile. */
const clientOutfile = (platform: ClientPlatform) =>
  values.outfile !== undefined && clients.length === 1
    ? outfile
    : join(dirname(outfile), `wherry-client-${platform}${executableSuffix(platform)}`);
if (values.baseline) console.error("--baseline is not needed: every amd64 build runs on CPUs without AVX2");
for (const flag of ["download-url", "homepage"] as const) {
  const url = values[flag];
  if (url === undefined) continue;
  if (!values.packages) usageError(`--${flag} applies only with --packages`);
  if (!isPlainUrl(url)) usageError(`--${flag} must be an http or https URL without a query or a user, not "${url}"`);
}

/**
 * Dependencies of dockerode that Wherry never calls (Docker over SSH, BuildKit sessions). They would account for half
 * of a node's memory and startup time, so they are replaced with stubs that throw.
 */
const unused = /^(ssh2|cpu-features|@grpc\/grpc-js|@grpc\/proto-loader|protobufjs)$/;
const withoutUnused: BunPlugin = {
  name: "without-unused-parts",
  setup(build) {
    build.onResolve({ filter: unused }, ({ path }) => ({ path, namespace: "unused" }));
    build.onLoad({ filter: /.*/, namespace: "unused" }, ({ path }) => ({
      contents: `const refuse = () => { throw new Error("${path} is not part of wherry"); };
        module.exports = new Proxy(function () {}, { get: () => refuse, apply: refuse, construct: refuse });`,
      loader: "js",
    }));
  },
};

/** The directories of the production dependencies. Optional ones are left out, because they vary between hosts. */
function neededPackages(): string[] {
  const lock: { packages: Record<string, { dev?: boolean; optional?: boolean }> } = JSON.parse(
    readFileSync(join(root, "package-lock.json"), "utf8"),
  );
  return Object.entries(lock.packages)
    .filter(([path, { dev, optional }]) => path !== "" && !dev && !optional)
    .map(([path]) => [path, path.slice(path.lastIndexOf("node_modules/") + "node_modules/".length)] as const)
    .filter(([, name]) => !unused.test(name) && name !== "bun")
    .map(([path]) => path);
}

function runtimeFor(platform: Platform, directory: string): Bun.CompileBuildOptions {
  if (platform === `${process.platform}-${host}`) return {};
  return {
    target: `bun-${platform.replace("amd64", "x64")}` as Bun.Build.CompileTarget,
    executablePath: unpackBunRuntime(root, platform, join(directory, "runtime")),
  };
}

const clientEntry = "./src/client_main.ts";

async function compile(directory: string, entry: string, platform: Platform, outfile: string): Promise<void> {
  const startedAt = performance.now();
  const built = join(directory, `wherry${executableSuffix(platform)}`);
  const result = await Bun.build({
    entrypoints: [entry],
    compile: {
      outfile: built,
      ...runtimeFor(platform, directory),
      // Otherwise Bun reads these files from the working directory. A project's .env would count as the shell's
      // variables and override --env-file, and a bunfig.toml could run a script.
      autoloadDotenv: false,
      autoloadBunfig: false,
    },
    target: "bun",
    format: "esm",
    minify: true,
    // Bytecode would save the client 0.05 s at each start, but add 10 MB to its download.
    bytecode: entry !== clientEntry,
    // The CLI, the node and the proxy each load only their own code, which saves half of the startup time and a tenth
    // of the memory.
    splitting: true,
    // Stack traces and tests can then name a module that loads on demand.
    naming: { chunk: "[name]-[hash].js" },
    // Otherwise, dockerode and undici would embed the build directory's path, for stubbed features and stack traces.
    define: { __dirname: JSON.stringify("/wherry"), __filename: JSON.stringify("/wherry/wherry") },
    plugins: [withoutUnused],
  });
  for (const log of result.logs) console.error(String(log));
  if (!result.success || !existsSync(built)) throw new Error("the build failed");
  if (readFileSync(built).includes(basename(directory)))
    throw new Error(`the executable contains the path ${directory}, so the build is not reproducible`);
  if (platform.startsWith("darwin")) writeFileSync(built, withValidSignature(readFileSync(built)));
  mkdirSync(dirname(outfile), { recursive: true });
  // Replace the file by renaming, because a node may be running the old one.
  cpSync(built, `${outfile}.new`);
  renameSync(`${outfile}.new`, outfile);
  const megabytes = (statSync(outfile).size / 1e6).toFixed(1);
  console.log(`${outfile}: ${megabytes} MB, built in ${Math.round(performance.now() - startedAt)} ms`);
}

// Build from a copy, because source paths are embedded in the executable and must not reveal the checkout's path.
const directory = mkdtempSync(join(tmpdir(), "wherry-build-"));
try {
  cpSync(join(root, "src"), join(directory, "src"), { recursive: true });
  for (const file of ["package.json", "tsconfig.json"]) cpSync(join(root, file), join(directory, file));
  const version = JSON.stringify(values.version ?? buildVersion(root, release));
  writeFileSync(join(directory, "src/server/version.ts"), `export const version = ${version};\n`);
  writeFileSync(
    join(directory, "src/env/real/built_at.ts"),
    `export const builtAtMs: number | undefined = ${lastCommit(root)?.time.getTime()};\n`,
  );
  writeFileSync(
    join(directory, "src/cli/setup/release_url.ts"),
    `export const releaseUrl: string | undefined = ${JSON.stringify(values["download-url"])};\n`,
  );
  const packages = neededPackages();
  for (const path of packages) cpSync(join(root, path), join(directory, path), { recursive: true });
  const notices = JSON.stringify(collectNotices(root, packages));
  writeFileSync(
    join(directory, "src/cli/notices.ts"),
    `export const licenceNotices: string | undefined = ${notices};\n`,
  );
  writeFileSync(
    join(directory, "src/cli/manual/built_pages.ts"),
    `export const builtPages = ${JSON.stringify(await readPages(realDisk))};\n`,
  );
  const app = JSON.stringify(await bundleConsole());
  writeFileSync(
    join(directory, "src/console/app_files.ts"),
    `export type AppFiles = Readonly<Record<string, string>>;\nexport const builtApp: AppFiles | undefined = ${app};\n`,
  );
  process.chdir(directory);
  for (const [architecture, path] of outfiles) await compile(directory, "./src/main.ts", `linux-${architecture}`, path);
  for (const platform of clients) await compile(directory, clientEntry, platform, clientOutfile(platform));
} finally {
  process.chdir(root);
  rmSync(directory, { recursive: true, force: true });
}
if (values.packages) {
  const paths = Object.fromEntries(clients.map((platform) => [platform, clientOutfile(platform)]));
  const options = {
    homepage: values.homepage,
    downloadUrl: values["download-url"],
    clients: paths as Record<ClientPlatform, string>,
  };
  console.log(writePackages(hostOutfile, dirname(outfile), target === host ? [] : [outfile], options).join("\n"));
}
