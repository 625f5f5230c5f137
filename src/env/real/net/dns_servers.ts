/** The DNS servers that processes on this host use. */
import { readFileSync, statSync } from "node:fs";
import type { Clock } from "../../clock.ts";

const resolvConfPath = "/etc/resolv.conf";
/** The file in which systemd-resolved lists its upstream servers. */
const systemdResolvedPath = "/run/systemd/resolve/resolv.conf";
const checkIntervalMs = 1000;

/**
 * Returns a function that lists the current servers, such as "192.0.2.53:53". It checks the files for changes at most
 * once a second. systemd-resolved's stub (127.0.0.53) is replaced by its upstream servers, because the stub may forward
 * queries back to Wherry.
 */
export function hostDnsServers(clock: Clock, paths = [resolvConfPath, systemdResolvedPath]): () => readonly string[] {
  let servers: readonly string[] = [];
  let lastFingerprints = "";
  let lastCheckAtMs = Number.NEGATIVE_INFINITY;
  return () => {
    if (clock.monotonicMs() < lastCheckAtMs + checkIntervalMs) return servers;
    lastCheckAtMs = clock.monotonicMs();
    const fingerprints = paths.map(fileFingerprint).join();
    if (fingerprints === lastFingerprints) return servers;
    lastFingerprints = fingerprints;
    const [configured = [], upstream = []] = paths.map(serversIn);
    const isStub = (server: string) => /^127\.0\.0\.5[34]$/.test(server);
    const effective = configured.some(isStub)
      ? [...upstream, ...configured.filter((server) => !isStub(server))]
      : configured;
    servers = [...new Set(effective)].map((server) => `${server}:53`);
    return servers;
  };
}

function fileFingerprint(path: string): string {
  const stat = statSync(path, { throwIfNoEntry: false });
  return stat === undefined ? "" : `${stat.ino} ${stat.mtimeMs} ${stat.size}`;
}

function serversIn(path: string): string[] {
  try {
    return [...readFileSync(path, "utf8").matchAll(/^\s*nameserver\s+(\S+)/gm)].map((match) => match[1] ?? "");
  } catch {
    // The file does not exist on this host.
    return [];
  }
}
