/**
 * Runs the kernel networking tests with the oldest supported tools. `bun run older-tools` downloads Debian 11's nft and
 * iproute2 into a temporary directory, and puts them first on the PATH. Requires Debian, a package mirror and root.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const packages = {
  nft: [
    "nftables",
    "libnftables1",
    "libnftnl11",
    "libmnl0",
    "libjansson4",
    "libgmp10",
    "libedit2",
    "libbsd0",
    "libmd0",
  ],
  ip: ["iproute2", "libbpf0", "libcap2", "libelf1", "libselinux1", "libxtables12", "libtinfo6", "libpcre2-8-0"],
};
const programs = { nft: "usr/sbin/nft", ip: "bin/ip" };
const tests = [
  "src/node/network/real/pod_network.test.ts",
  "src/node/network/real/pod_routes.test.ts",
  "src/policy/real/kernel_policies.test.ts",
  "src/proxy/dataplane/network.test.ts",
];

const directory = mkdtempSync(join(tmpdir(), "wherry-older-tools-"));
try {
  const [root, bin] = [join(directory, "root"), join(directory, "bin")];
  for (const path of ["state/lists/partial", "cache/archives/partial", "root", "bin"])
    mkdirSync(join(directory, path), { recursive: true });
  // Use the same Debian mirror as this host.
  const servers = execFileSync("apt-get", ["indextargets", "--format", "$(REPO_URI)"], { encoding: "utf8" });
  const server = servers.split("\n").find((line) => /\/debian\/?$/.test(line));
  if (server === undefined) throw new Error("apt has no Debian mirror: check /etc/apt/sources.list");
  const key = "signed-by=/usr/share/keyrings/debian-archive-keyring.gpg";
  writeFileSync(join(directory, "sources.list"), `deb [${key}] ${server} bullseye main\n`);
  writeFileSync(join(directory, "state/status"), "");
  const settings = {
    "Dir::Etc::sourcelist": "sources.list",
    "Dir::Etc::sourceparts": "none",
    "Dir::State": "state",
    "Dir::State::status": "state/status",
    "Dir::Cache": "cache",
    "APT::Sandbox::User": "root",
  };
  const apt = (...args: string[]) => {
    const options = Object.entries(settings).flatMap(([name, value]) => [
      "-o",
      `${name}=${name.startsWith("Dir") ? join(directory, value) : value}`,
    ]);
    execFileSync("apt-get", ["-qq", ...options, ...args], { cwd: directory, stdio: ["ignore", "ignore", "inherit"] });
  };
  apt("update");
  apt("download", ...Object.values(packages).flat());
  for (const file of readdirSync(directory).filter((name) => name.endsWith(".deb")))
    execFileSync("dpkg", ["-x", join(directory, file), root]);
  const libraries = ["usr/lib", "lib"].map((path) => join(root, path, "x86_64-linux-gnu")).join(":");
  for (const [name, path] of Object.entries(programs)) {
    // LD_LIBRARY_PATH is not used, because the commands that `ip netns exec` runs would inherit it.
    const loader = `/lib64/ld-linux-x86-64.so.2 --library-path ${libraries}`;
    writeFileSync(join(bin, name), `#!/bin/sh\nexec ${loader} ${join(root, path)} "$@"\n`);
    chmodSync(join(bin, name), 0o755);
    const flag = name === "ip" ? "-V" : "--version";
    process.stdout.write(execFileSync(join(bin, name), [flag]).toString());
  }
  const env = { ...process.env, PATH: `${bin}:${process.env.PATH}` };
  const files = tests.map((path) => `./${path}`);
  const { status } = spawnSync(process.execPath, ["test", "--timeout", "120000", ...files], { env, stdio: "inherit" });
  process.exitCode = status ?? 1;
} finally {
  rmSync(directory, { recursive: true, force: true });
}
