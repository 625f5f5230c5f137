/** Decides which repositories a server may connect to. */
import { parseCidr, parseIp } from "../../../lib/ip.ts";
import { SourceError } from "./source_error.ts";

const defaultPorts = { https: 443, http: 80, ssh: 22, git: 9418 } as const;

export type Transport = keyof typeof defaultPorts;

export interface RepositoryUrl {
  readonly transport: Transport;
  /** A name or an address, without brackets. */
  readonly host: string;
  readonly port: number;
  readonly path: string;
  /**
   * The URL to pass to git. It is rebuilt from the validated parts, so that git connects to the same host that Wherry
   * validated.
   */
  readonly text: string;
}

const hostPattern = String.raw`[a-z0-9][a-z0-9._-]*|\[[0-9a-f:.]+\]`;
const userPattern = "[a-z0-9_][a-z0-9._-]*";
const pathPattern = "[a-z0-9._~+%@/-]+";
const urlForm = new RegExp(
  String.raw`^(https|http|ssh|git)://(?:(${userPattern})@)?(${hostPattern})(?::(\d{1,5}))?(/${pathPattern})$`,
  "i",
);
const scpForm = new RegExp(`^(${userPattern})@(${hostPattern}):((?!-)${pathPattern})$`, "i");

/**
 * Parses and validates a repository URL. Throws SourceError if it is invalid. The error does not include the URL, which
 * may contain a password.
 */
export function parseRepositoryUrl(text: string): RepositoryUrl {
  const invalid = (reason: string) => new SourceError("Invalid", `the repository URL is not valid: ${reason}`);
  if (/^(https?|git):\/\/[^/]*@/i.test(text) || /^ssh:\/\/[^/@]*:[^/]*@/i.test(text))
    throw invalid("it contains credentials. Remove them from the URL, and give the user name and token separately");
  const [, scpUser, scpHost, scpPath] = scpForm.exec(text) ?? [];
  if (scpHost !== undefined && scpPath !== undefined) {
    const host = scpHost.toLowerCase();
    return {
      transport: "ssh",
      host: unbracketed(host),
      port: 22,
      path: scpPath,
      text: `${scpUser}@${host}:${scpPath}`,
    };
  }
  const [, scheme = "", user, givenHost = "", givenPort, path = ""] = urlForm.exec(text) ?? [];
  const transport = (["https", "http", "ssh", "git"] as const).find((name) => name === scheme.toLowerCase());
  if (transport === undefined)
    throw invalid(
      "use https://HOST/PATH, USER@HOST:PATH, or an ssh://, git:// or http:// URL. Local paths are not allowed",
    );
  const port = givenPort === undefined ? defaultPorts[transport] : Number(givenPort);
  if (port < 1 || port > 65535) throw invalid(`the port ${givenPort} is not between 1 and 65535`);
  if (transport === "ssh" && user === undefined) throw invalid("it has no user name, as in ssh://git@HOST/PATH");
  // Reject percent-encoded control characters, because git decodes them before it sends the path to the server.
  if (/%[01][0-9a-f]/i.test(path)) throw invalid("its path contains a control character");
  const host = givenHost.toLowerCase();
  const authority = `${user === undefined ? "" : `${user}@`}${host}${givenPort === undefined ? "" : `:${port}`}`;
  return { transport, host: unbracketed(host), port, path, text: `${transport}://${authority}${path}` };
}

const unbracketed = (host: string) => host.replace(/^\[(.*)\]$/, "$1");

/**
 * The networks in which a repository may not be: link-local, unspecified and multicast addresses, and the addresses of
 * cloud metadata services.
 */
const forbiddenNetworks = [
  "0.0.0.0/8",
  "169.254.0.0/16",
  "100.100.100.200/32",
  "224.0.0.0/3",
  "::/128",
  "fe80::/10",
  "fd00:ec2::/32",
  "ff00::/8",
].flatMap((cidr) => parseCidr(cidr) ?? []);

/** The first 96 bits of IPv4-mapped and NAT64 addresses. */
const embeddedIpv4Prefixes = [0xffffn, 0x64ff9bn << 64n];

export function isForbiddenAddress(address: string): boolean {
  const parsed = parseIp(address);
  if (parsed === undefined) return true;
  const embedsIpv4 = parsed.family === "IPv6" && embeddedIpv4Prefixes.includes(parsed.value >> 32n);
  const { family, value } = embedsIpv4 ? { family: "IPv4", value: parsed.value & 0xffffffffn } : parsed;
  return forbiddenNetworks.some((network) => {
    const hostBits = BigInt((family === "IPv4" ? 32 : 128) - network.length);
    return network.family === family && value >> hostBits === network.value >> hostBits;
  });
}
