/** Reads information about the host. Implements the interface in node/host.ts. */
import { mkdir, readdir, readFile, statfs } from "node:fs/promises";
import { cpus, hostname, release } from "node:os";
import { processArchitecture } from "../../architecture.ts";
import { totalMemoryBytes } from "./total_memory.ts";

async function readFirstAvailable(...paths: string[]): Promise<string> {
  for (const path of paths) {
    try {
      return (await readFile(path, "utf8")).trim();
    } catch {
      // The file is missing on this host, so try the next path.
    }
  }
  return "";
}

/**
 * Returns the resolv.conf for pods, which cannot reach the host's loopback nameservers. In order of preference:
 * 1. the host's resolv.conf without its loopback nameservers, if any nameserver remains
 * 2. systemd-resolved's file of upstream servers, if it exists
 * 3. the host's resolv.conf, unchanged
 */
async function resolvConf(): Promise<string> {
  const text = await readFirstAvailable("/etc/resolv.conf");
  const servers = [...text.matchAll(/^nameserver\s+(\S+)/gm)].map((match) => match[1] ?? "");
  if (servers.some((server) => !server.startsWith("127."))) {
    return text.replace(/^nameserver\s+127\.\S+\n?/gm, "");
  }
  return (await readFirstAvailable("/run/systemd/resolve/resolv.conf")) || text;
}

async function hugePages() {
  const directory = "/sys/kernel/mm/hugepages";
  const names = await readdir(directory).catch(() => []);
  const pools = names.map(async (name) => ({
    pageBytes: Number(/^hugepages-(\d+)kB$/.exec(name)?.[1]) * 1024,
    count: Number(await readFirstAvailable(`${directory}/${name}/nr_hugepages`)),
  }));
  return (await Promise.all(pools)).filter(({ pageBytes }) => pageBytes > 0);
}

export async function readHostInfo(dataDir: string) {
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  const [osRelease, machineId, systemUuid, bootId, hosts, resolvConfText, appArmor, storage] = await Promise.all([
    readFirstAvailable("/etc/os-release", "/usr/lib/os-release"),
    readFirstAvailable("/etc/machine-id", "/var/lib/dbus/machine-id"),
    readFirstAvailable("/sys/class/dmi/id/product_uuid"),
    readFirstAvailable("/proc/sys/kernel/random/boot_id"),
    readFirstAvailable("/etc/hosts"),
    resolvConf(),
    readFirstAvailable("/sys/module/apparmor/parameters/enabled"),
    statfs(dataDir),
  ]);
  return {
    cpus: cpus().length,
    memoryBytes: totalMemoryBytes(),
    storageBytes: storage.blocks * storage.bsize,
    hugePages: await hugePages(),
    hasAppArmor: appArmor === "Y",
    architecture: processArchitecture(),
    osImage: /^PRETTY_NAME="?([^"\n]*)"?$/m.exec(osRelease)?.[1] ?? "Linux",
    kernelVersion: release(),
    machineId,
    systemUuid: systemUuid || machineId,
    bootId,
    hostName: hostname(),
    resolvConf: `${resolvConfText}\n`,
    hostResolvConf: `${await readFirstAvailable("/etc/resolv.conf")}\n`,
    hosts: `${hosts}\n`,
  };
}
