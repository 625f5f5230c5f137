/** The Docker releases that tests run on. Debian's newer packages are unpacked into a cache, and are not installed. */
import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { z } from "zod";
import { cacheDirectory } from "./cache_directory.ts";

/**
 * - `newest`: the newest Docker that Debian packages, with the containerd image store.
 * - `installed`: the host's own dockerd with its default store. On Debian 12, that is 20.10 with the classic store.
 */
export const DockerRelease = z.enum(["newest", "installed"], {
  error: 'WHERRY_TEST_DOCKER must be "newest" or "installed"',
});
export type DockerRelease = z.infer<typeof DockerRelease>;

export const isDebian = existsSync("/etc/os-release") && /^ID=debian$/m.test(readFileSync("/etc/os-release", "utf8"));
const keyring = "/usr/share/keyrings/debian-archive-keyring.gpg";
const newestSuite = "forky";
const dockerPrograms = ["dockerd", "docker-proxy", "containerd", "containerd-shim-runc-v2"];
/** How to check that each program runs with this host's libraries. */
const versionArguments: Readonly<Record<string, string>> = {
  dockerd: "--version",
  containerd: "--version",
  "docker-buildx": "version",
};

/** The newest release is the default on Debian. Other distributions have no source for its packages. */
export function selectedRelease(): DockerRelease {
  return DockerRelease.parse(process.env.WHERRY_TEST_DOCKER ?? (isDebian ? "newest" : "installed"));
}

/** The command that starts dockerd, and with it containerd. WHERRY_TEST_DOCKERD replaces the newest dockerd. */
export function dockerdCommand(release: DockerRelease = selectedRelease(), { classicStore = false } = {}): string[] {
  if (release === "installed") return ["dockerd"];
  const directory = debianDocker(newestSuite);
  const dockerd = process.env.WHERRY_TEST_DOCKERD ?? join(directory, "dockerd");
  const flags = [
    `--feature=containerd-snapshotter=${!classicStore}`,
    `--userland-proxy-path=${directory}/docker-proxy`,
  ];
  return ["env", `PATH=${directory}:${process.env.PATH}`, dockerd, ...flags];
}

/** A directory with the dockerd and containerd of a Debian release. Throws if the host is not Debian 12 or later. */
export function debianDocker(suite: string): string {
  const directory = join(cacheDirectory, `docker-${suite}`);
  if (!existsSync(directory)) download(suite, ["docker.io", "containerd"], dockerPrograms, directory);
  return directory;
}

/** A PATH on which a node finds the newest dockerd and buildx. Throws if the host is not Debian 12 or later. */
export function pathForBuilds(): string {
  const directory = join(cacheDirectory, `buildx-${newestSuite}`);
  if (!existsSync(directory)) download(newestSuite, ["docker-buildx"], ["docker-buildx"], directory);
  return `${directory}:${debianDocker(newestSuite)}:${process.env.PATH}`;
}

function run(program: string, args: readonly string[], cwd?: string): string {
  return execFileSync(program, args, { cwd, encoding: "utf8", stdio: ["ignore", "pipe", "pipe"], timeout: 300_000 });
}

function download(suite: string, packages: readonly string[], programs: readonly string[], directory: string): void {
  const sites = run("apt-get", ["indextargets", "--no-release-info", "--format", "$(REPO_URI)"]);
  const mirror = sites.split("\n").find((uri) => /\/debian\/?$/.test(uri) && !uri.includes("docker"));
  if (mirror === undefined || !existsSync(keyring))
    throw new Error(`Cannot download the Docker of Debian ${suite}: this host has no Debian package source`);
  mkdirSync(cacheDirectory, { recursive: true });
  const scratch = mkdtempSync(`${directory}-`);
  const at = (path: string) => join(scratch, path);
  try {
    for (const path of ["lists/partial", "cache/archives/partial", "bin"]) mkdirSync(at(path), { recursive: true });
    writeFileSync(at("status"), "");
    writeFileSync(at("list"), `deb [signed-by=${keyring}] ${mirror} ${suite} main\n`);
    const settings = [
      ...[`Dir::Etc::sourcelist=${at("list")}`, `Dir::Etc::sourceparts=${at("none")}`, `Dir::Cache=${at("cache")}`],
      ...[`Dir::State::lists=${at("lists")}`, `Dir::State::status=${at("status")}`, "APT::Sandbox::User=root"],
      "Acquire::Languages=none",
    ].flatMap((setting) => ["-o", setting]);
    for (const command of [["update"], ["download", ...packages]])
      run("apt-get", ["-qq", ...settings, ...command], scratch);
    for (const file of readdirSync(scratch).filter((name) => name.endsWith(".deb")))
      run("dpkg-deb", ["-x", at(file), at("root")]);
    for (const path of readdirSync(at("root/usr"), { recursive: true, encoding: "utf8" }))
      if (/^(s?bin|libexec)\//.test(path) && programs.includes(basename(path)))
        renameSync(at(`root/usr/${path}`), at(`bin/${basename(path)}`));
    for (const program of programs.filter((name) => name in versionArguments))
      run(at(`bin/${program}`), [versionArguments[program] ?? ""]);
    if (!existsSync(directory)) renameSync(at("bin"), directory);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}
