/**
 * Copies the tools and libraries that a node needs from this host's Debian packages into dist/root, so that the image
 * needs no base image or registry. Run `bun scripts/container_root.ts`, then `docker build -t wherry .`.
 */

import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { installMissing, nodeDependencies } from "./docker.ts";

const root = join(import.meta.dirname, "..");
const target = join(root, "dist", "root");
/** The programs to copy. On Debian, they are all in /usr/sbin or /usr/bin. */
const programs = [
  "ip",
  "nft",
  "nsenter",
  "iptables-save",
  "iptables-restore",
  "conntrack",
  "mount",
  "umount",
  "du",
  "nice",
  "rm",
  "sync",
  "tar",
  // For Git sources. git starts ssh through sh.
  ...["git", "ssh", "sh", "prlimit", "setpriv", "timeout"],
];
const gitHelpers = ["/usr/lib/git-core/git", "/usr/lib/git-core/git-remote-http", "/usr/lib/git-core/git-remote-https"];

function pathOf(program: string): string {
  const found = ["/usr/sbin", "/usr/bin", "/sbin", "/bin"]
    .map((directory) => `${directory}/${program}`)
    .find(existsSync);
  if (found === undefined) throw new Error(`Cannot find ${program}: is its package installed?`);
  return found;
}

/** Copies a file or directory to the same path in the image, following symbolic links. */
function copy(path: string): void {
  mkdirSync(join(target, dirname(path)), { recursive: true });
  cpSync(realpathSync(path), join(target, path), { recursive: true });
}

function libraries(path: string): string[] {
  const output = execFileSync("ldd", [path], { encoding: "utf8" });
  return [...output.matchAll(/(?:=> )?(\/\S+) \(0x/g)].map((match) => match[1] ?? "");
}

installMissing({ ...nodeDependencies, conntrack: "conntrack", git: "git", ssh: "openssh-client" }, console.error);
const executable = join(root, "dist", "wherry");
if (!existsSync(executable)) throw new Error(`Cannot find ${executable}: run ./scripts/build.sh first`);
rmSync(target, { recursive: true, force: true });
for (const directory of ["etc", "run", "tmp", "usr/local/bin", "var/lib", "var/run", "var/tmp"])
  mkdirSync(join(target, directory), { recursive: true });
// Use Debian's merged /usr layout, so that programs and libraries are found under both paths.
for (const directory of ["bin", "sbin", "lib", "lib64"]) {
  mkdirSync(join(target, "usr", directory), { recursive: true });
  symlinkSync(join("usr", directory), join(target, directory));
}

const paths = [...programs.map(pathOf), ...gitHelpers];
for (const path of paths) copy(path);
// iptables loads its match and target extensions with dlopen, so ldd does not list them.
const modules = [...new Set(paths.flatMap(libraries))].map((path) => join(dirname(path), "xtables")).find(existsSync);
const extensions =
  modules ?? ["/usr/lib/x86_64-linux-gnu/xtables", "/usr/lib/aarch64-linux-gnu/xtables"].find(existsSync);
if (extensions !== undefined) copy(extensions);
for (const library of new Set([...paths, executable].flatMap(libraries))) copy(library);
for (const file of ["/etc/iproute2", "/usr/share/iproute2", "/etc/ssl/certs/ca-certificates.crt"].filter(existsSync))
  copy(file);
const users = ["root:x:0:0:root:/root:/bin/sh", "nobody:x:65534:65534:nobody:/nonexistent:/bin/sh"];
writeFileSync(join(target, "etc", "passwd"), `${users.join("\n")}\n`);
writeFileSync(join(target, "etc", "os-release"), 'ID=wherry\nPRETTY_NAME="Wherry"\n');
console.log(`${target}: ${programs.join(", ")}`);
