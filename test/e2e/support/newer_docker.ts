/** Debian 13's Docker and containerd, unpacked without being installed, and a containerd that a test controls. */
import { type ChildProcess, spawn } from "node:child_process";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { capture, eventually, must } from "./command.ts";
import type { DockerInNamespace } from "./docker_in_namespace.ts";

export const cacheDirectory = process.env.WHERRY_CACHE ?? join(homedir(), ".cache", "wherry");
export const containerdPrograms = ["containerd", "containerd-shim-runc-v2"];
const keyring = "/usr/share/keyrings/debian-archive-keyring.gpg";

/** Resolves with a directory that has dockerd 26.1 and containerd 1.7. Rejects if the host is not Debian 12 or later. */
export async function newerDocker(): Promise<string> {
  const directory = join(cacheDirectory, "docker-trixie");
  if (!existsSync(directory)) await download(directory);
  for (const program of ["dockerd", "containerd"]) await must(join(directory, program), ["--version"]);
  return directory;
}

async function download(directory: string): Promise<void> {
  const sites = await must("apt-get", ["indextargets", "--no-release-info", "--format", "$(REPO_URI)"]);
  const mirror = sites.split("\n").find((uri) => /\/debian\/?$/.test(uri) && !uri.includes("docker"));
  if (mirror === undefined || !existsSync(keyring)) throw new Error("this host has no Debian package source");
  mkdirSync(cacheDirectory, { recursive: true });
  const scratch = mkdtempSync(`${directory}-`);
  const at = (path: string) => join(scratch, path);
  try {
    for (const path of ["lists/partial", "cache/archives/partial", "bin"]) mkdirSync(at(path), { recursive: true });
    writeFileSync(at("status"), "");
    writeFileSync(at("list"), `deb [signed-by=${keyring}] ${mirror} trixie main\n`);
    const settings = [
      ...[`Dir::Etc::sourcelist=${at("list")}`, `Dir::Etc::sourceparts=${at("none")}`, `Dir::Cache=${at("cache")}`],
      ...[`Dir::State::lists=${at("lists")}`, `Dir::State::status=${at("status")}`, "APT::Sandbox::User=root"],
      "Acquire::Languages=none",
    ].flatMap((setting) => ["-o", setting]);
    for (const command of [["update"], ["download", "docker.io", "containerd"]])
      await must("apt-get", ["-qq", ...settings, ...command], { cwd: scratch, timeoutMs: 180_000 });
    for (const file of readdirSync(scratch).filter((name) => name.endsWith(".deb")))
      await must("dpkg-deb", ["-x", at(file), at("root")], { timeoutMs: 180_000 });
    renameSync(at("root/usr/sbin/dockerd"), at("bin/dockerd"));
    for (const name of containerdPrograms) renameSync(at(`root/usr/bin/${name}`), at(`bin/${name}`));
    if (!existsSync(directory)) renameSync(at("bin"), directory);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** Copies programs into the host's `bin`, as a package upgrade does. Without `from`, they are the installed ones. */
export async function installPrograms(host: DockerInNamespace, names: readonly string[], from?: string): Promise<void> {
  const bin = join(host.directory, "bin");
  mkdirSync(bin, { recursive: true });
  for (const name of names) {
    copyFileSync(from === undefined ? (await must("which", [name])).trim() : join(from, name), join(bin, "new"));
    renameSync(join(bin, "new"), join(bin, name));
  }
}

/** Runs the containerd of `installPrograms`. Without `criSettings`, it serves only Docker. */
export async function startContainerd(host: DockerInNamespace, criSettings?: string) {
  const at = (path: string) => join(host.directory, path);
  const socket = at("containerd.sock");
  const disabled = criSettings === undefined ? ["io.containerd.grpc.v1.cri"] : [];
  writeFileSync(
    at("containerd.toml"),
    `version = 2\nroot = "${at("containerd")}"\nstate = "${at("containerd-run")}"\n` +
      `disabled_plugins = ${JSON.stringify(disabled)}\n[grpc]\naddress = "${socket}"\n${criSettings ?? ""}`,
  );
  const command = [`--net=/var/run/netns/${host.name}`, at("bin/containerd"), "--config", at("containerd.toml")];
  const env = { ...process.env, PATH: `${at("bin")}:${process.env.PATH}` };
  const child = spawn("nsenter", command, { env, stdio: "ignore" });
  await eventually("containerd", async () => (await capture("ctr", ["-a", socket, "version"])).code === 0, 60_000);
  return { socket, stop: () => stopProcess(child) };
}

export function stopProcess(child: ChildProcess, signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return Promise.resolve();
  child.kill(signal);
  return new Promise((resolve) => child.once("exit", () => resolve()));
}
