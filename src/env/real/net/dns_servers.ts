/** The DNS servers that processes on this host use. */
import { readFileSync, statSync } from "node:fs";
import type { Clock } from "../../clock.ts";

/** The second file is the one in which systemd-resolved lists its default upstream servers. */
const defaultPaths = ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf", "/etc/hosts"];
const checkIntervalMs = 1000;

/**
 * Returns a function that lists the current servers for a name, such as "192.0.2.53:53". `ownServers` are the caller's
 * own addresses. The files are checked for changes at most once a second.
 */
export function hostDnsServers(
  clock: Clock,
  paths = defaultPaths,
): (name: string, ownServers: ReadonlySet<string>) => readonly string[] {
  let files: HostFiles = { configured: [], upstream: [], loopbackNames: new Set() };
  let lastFingerprints = "";
  let lastCheckAtMs = Number.NEGATIVE_INFINITY;
  return (name, ownServers) => {
    if (clock.monotonicMs() >= lastCheckAtMs + checkIntervalMs) {
      lastCheckAtMs = clock.monotonicMs();
      const fingerprints = paths.map(fileFingerprint).join();
      if (fingerprints !== lastFingerprints) files = parseFiles(paths.map(readOrEmpty));
      lastFingerprints = fingerprints;
    }
    return serversFor(name, ownServers, files);
  };
}

/** The addresses of the servers that a container can ask: those of systemd-resolved in place of its stub. */
export function upstreamNameservers(): string[] {
  const { configured, upstream } = parseFiles(defaultPaths.map(readOrEmpty));
  const addresses = (configured.some(isStub) ? upstream : configured).map((server) => server.replace(/:53$/, ""));
  return addresses.filter((address) => !/^(127\.|::1$)/.test(address));
}

/**
 * The addresses to ask for the public records of `name`, if systemd-resolved's stub would answer it or a parent domain
 * from /etc/hosts. Otherwise the list is empty, and the host's usual servers apply.
 */
export function nameserversBehindStub(name: string, paths = defaultPaths): string[] {
  const files = parseFiles(paths.map(readOrEmpty));
  const shadowed = [...files.loopbackNames].find((one) => one.includes(".") && `.${name}`.endsWith(`.${one}`));
  if (shadowed === undefined || !files.configured.some(isStub)) return [];
  return serversFor(shadowed, new Set(), files).flatMap((server) =>
    // A resolver's configuration cannot name the interface of a link-local address.
    isStub(server) || server.includes("%") ? [] : server.replace(/:53$/, ""),
  );
}

interface HostFiles {
  readonly configured: readonly string[];
  readonly upstream: readonly string[];
  /** The names that /etc/hosts maps to a loopback address, which often include the host's public name. */
  readonly loopbackNames: ReadonlySet<string>;
}

function parseFiles([resolvConf = "", upstreamConf = "", hosts = ""]: readonly string[]): HostFiles {
  const serversIn = (text: string) => [...text.matchAll(/^\s*nameserver\s+(\S+)/gm)].map((match) => `${match[1]}:53`);
  const loopbackLines = [...hosts.toLowerCase().matchAll(/^[ \t]*(?:127\.\S+|::1)[ \t]+([^#\n]*)/gm)];
  return {
    configured: serversIn(resolvConf),
    upstream: serversIn(upstreamConf),
    loopbackNames: new Set(loopbackLines.flatMap(([, names = ""]) => names.split(/\s+/))),
  };
}

const isStub = (server: string) => /^127\.0\.0\.5[34]:/.test(server);

/** Only systemd-resolved knows which link's servers have a name, so its stub is asked if it can help a pod. */
function serversFor(name: string, ownServers: ReadonlySet<string>, files: HostFiles): readonly string[] {
  const { configured, upstream, loopbackNames } = files;
  if (!configured.some(isStub)) return configured;
  const direct = [...new Set([...upstream, ...configured.filter((server) => !isStub(server))])];
  const wouldLoop = upstream.some((server) => ownServers.has(server));
  // The stub looks for a single label with LLMNR, and a loopback address would lead a pod to itself.
  if (wouldLoop || (direct.length > 0 && (!name.includes(".") || loopbackNames.has(name)))) return direct;
  // The stub refuses a name in .local unless a link has its domain. For other names there is no fallback, because the
  // default servers would deny a VPN's name whenever the VPN is slow.
  return name.endsWith(".local") ? [...configured.filter(isStub), ...direct] : configured;
}

function fileFingerprint(path: string): string {
  const stat = statSync(path, { throwIfNoEntry: false });
  return stat === undefined ? "" : `${stat.ino} ${stat.mtimeMs} ${stat.size}`;
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    // The file does not exist on this host.
    return "";
  }
}
