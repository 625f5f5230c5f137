/** Debian 13's Docker and containerd, unpacked without being installed, and a containerd that a test controls. */
import { type ChildProcess, spawn } from "node:child_process";
import { copyFileSync, mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { debianDocker } from "../../../scripts/docker_releases.ts";
import { capture, eventually, must } from "./command.ts";
import type { DockerInNamespace } from "./docker_in_namespace.ts";

export const containerdPrograms = ["containerd", "containerd-shim-runc-v2"];

/** Resolves with a directory that has Debian 13's dockerd 26.1 and containerd 1.7. */
export const newerDocker = async (): Promise<string> => debianDocker("trixie");

/** Resolves with a directory that has a later containerd than the installed one. */
export async function nextContainerd(): Promise<string> {
  const versionOf = (program: string) => must(program, ["--version"]);
  const trixie = debianDocker("trixie");
  const isInstalled = (await versionOf("containerd")) === (await versionOf(join(trixie, "containerd")));
  return isInstalled ? debianDocker("forky") : trixie;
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
