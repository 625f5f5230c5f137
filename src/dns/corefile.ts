/**
 * Reads the CoreDNS directives that affect name resolution: `hosts`, `forward`, `rewrite` and `template`. Does no I/O.
 */
import { ipFamily } from "../lib/ip.ts";
import {
  type ForwardedZone,
  type HostEntry,
  hostServersPlaceholder,
  type NameAlias,
  type RuleBlock,
} from "./cluster_records.ts";
import { type Directive, DirectiveError, parseDirectives, zoneOf } from "./directives.ts";
import { isValidName, normalizeDomainName } from "./domain_name.ts";
import { parseUpstreamAddress } from "./upstream_address.ts";

export interface IgnoredLine {
  readonly line: string;
  /** Why the line is ignored. Absent for an unknown directive. */
  readonly reason?: string;
}

export interface StaticRecords {
  readonly hosts: readonly HostEntry[];
  readonly aliases: readonly NameAlias[];
  readonly forwards: readonly ForwardedZone[];
  /** The `rewrite` and `template` rules, not yet validated. `CustomRules` reports invalid rules. */
  readonly rules: readonly RuleBlock[];
  readonly ignored: readonly IgnoredLine[];
}

export const noRecords: StaticRecords = { hosts: [], aliases: [], forwards: [], rules: [], ignored: [] };

const setOf = (words: string): ReadonlySet<string> => new Set(words.split(" "));
/** Directives that are accepted and need no action: logging, health checks, and behaviour that is built in. */
const builtInDirectives = setOf(
  "bind cache cancel debug errors health kubernetes loadbalance log loop minimal nsid prometheus ready reload " +
    "bufsize ttl header any",
);
/** Options of the `hosts` and `forward` directives that are ignored because they do not affect the returned records. */
const ignoredHostsOptions = setOf("fallthrough reload ttl");
const ignoredForwardOptions = setOf("expire health_check max_concurrent max_fails policy prefer_udp");

/** Parses a hosts file, with lines such as "192.0.2.7 nas.example nas". */
export function parseHostsFile(text: string): HostEntry[] {
  return parseDirectives(text).directives.flatMap(({ words }) => hostEntry(words) ?? []);
}

/** Parses directives for the root zone's server block, as in the *.override keys of the coredns-custom ConfigMap. */
export function parseOverrideDirectives(text: string): StaticRecords {
  return parseRecords(text, (directives) => recordsOfBlock(directives, ["."]));
}

/**
 * Parses server blocks such as "example.com { forward . 192.0.2.53 }", as in a Corefile or the *.server keys of the
 * coredns-custom ConfigMap.
 */
export function parseServerBlocks(text: string): StaticRecords {
  return parseRecords(text, (directives) =>
    mergeRecords(directives.map((server) => readOrMarkIgnored(server, serverBlockRecords))),
  );
}

export function mergeRecords(parts: readonly StaticRecords[]): StaticRecords {
  return {
    hosts: parts.flatMap(({ hosts }) => hosts),
    aliases: parts.flatMap(({ aliases }) => aliases),
    forwards: parts.flatMap(({ forwards }) => forwards),
    rules: parts.flatMap(({ rules }) => rules),
    ignored: parts.flatMap(({ ignored }) => ignored),
  };
}

/** The directive's first line, for messages. */
export function directiveText({ words, block }: Directive): string {
  return [...words, ...(words[0] === "rewrite" ? block.flatMap((line) => line.words) : [])].join(" ");
}

function parseRecords(text: string, read: (directives: readonly Directive[]) => StaticRecords): StaticRecords {
  const { directives, problem } = parseDirectives(text);
  const last = directives.at(-1);
  const ignored =
    problem === undefined ? [] : [{ line: last === undefined ? "}" : directiveText(last), reason: problem }];
  return mergeRecords([read(directives), { ...noRecords, ignored }]);
}

function readOrMarkIgnored(
  directive: Directive,
  read: (directive: Directive) => Partial<StaticRecords>,
): StaticRecords {
  try {
    return { ...noRecords, ...read(directive) };
  } catch (error) {
    if (!(error instanceof DirectiveError)) throw error;
    return { ...noRecords, ignored: [{ line: directiveText(directive), reason: error.message }] };
  }
}

function serverBlockRecords(server: Directive): Partial<StaticRecords> {
  if (server.words[0] === "import") return checkImportDirective(server);
  if (server.block.length === 0) throw new DirectiveError('expected a server block, such as "example.com { ... }"');
  const zones = server.words.flatMap((word) => word.split(",").filter((zone) => zone !== "")).map(zoneOf);
  const records = recordsOfBlock(server.block, zones);
  // If the block does not forward one of its zones, add a forward without servers. That zone then resolves only the
  // names that the block defines.
  const localOnlyZones = zones.filter(
    (zone) => zone !== "." && !records.forwards.some((forward) => forward.zone === zone),
  );
  return { ...records, forwards: [...records.forwards, ...localOnlyZones.map((zone) => ({ zone, servers: [] }))] };
}

function recordsOfBlock(block: readonly Directive[], zones: readonly string[]): StaticRecords {
  const directives = block.filter(({ words }) => words[0] === "rewrite" || words[0] === "template");
  const records = block.map((directive) => readOrMarkIgnored(directive, () => directiveRecords(directive, zones)));
  // A block for a zone other than the root gets a `rules` entry even if it has no rewrites or templates. Otherwise the
  // zone would inherit the rules of a parent zone.
  const rules = directives.length > 0 || zones.some((zone) => zone !== ".") ? [{ zones, directives }] : [];
  return { ...mergeRecords(records), rules };
}

function directiveRecords(directive: Directive, zones: readonly string[]): Partial<StaticRecords> {
  const [plugin = ""] = directive.words;
  if (plugin === "hosts") return readHostsDirective(directive);
  if (plugin === "forward") return readForwardDirective(directive, zones);
  if (plugin === "rewrite") return { aliases: aliasOf(directive) };
  if (plugin === "import") return checkImportDirective(directive);
  return plugin === "template" || builtInDirectives.has(plugin)
    ? {}
    : { ignored: [{ line: directiveText(directive) }] };
}

/**
 * Throws for any `import` directive, except the one that k3s uses to import the coredns-custom ConfigMap. Wherry reads
 * that ConfigMap anyway.
 */
function checkImportDirective({ words }: Directive): Partial<StaticRecords> {
  if (/\*\.(override|server)$/.test(words[1] ?? "")) return {};
  throw new DirectiveError("files and snippets cannot be imported; write their directives here");
}

function readHostsDirective(directive: Directive): Partial<StaticRecords> {
  const [, file = ""] = directive.words;
  const ignored: IgnoredLine[] = [];
  if (file.startsWith("/") && !file.endsWith("/NodeHosts"))
    ignored.push({
      line: directiveText(directive),
      reason: "files cannot be read; write the entries inside the block",
    });
  const hosts: HostEntry[] = [];
  for (const line of directive.block) {
    const entry = hostEntry(line.words);
    if (entry !== undefined) hosts.push(entry);
    else if (!ignoredHostsOptions.has(line.words[0] ?? ""))
      ignored.push({ line: directiveText(line), reason: 'a "hosts" entry is an IP address followed by names' });
  }
  return { hosts, ignored };
}

function hostEntry([address = "", ...words]: readonly string[]): HostEntry | undefined {
  const names = words.map(normalizeDomainName).filter((name) => name !== "" && isValidName(name));
  return ipFamily(address) === undefined || names.length === 0 ? undefined : { address, names };
}

function readForwardDirective(directive: Directive, zones: readonly string[]): Partial<StaticRecords> {
  const [, from = ".", ...upstreams] = directive.words;
  if (upstreams.length === 0) throw new DirectiveError("a zone and at least one server are required");
  const ignored: IgnoredLine[] = [];
  const servers = upstreams.flatMap((word) => {
    const server = word.startsWith("/") ? hostServersPlaceholder : parseUpstreamAddress(word);
    if (server === undefined)
      ignored.push({ line: directiveText(directive), reason: `"${word}" is not an IP address of a plain DNS server` });
    return server ?? [];
  });
  for (const option of directive.block)
    if (!ignoredForwardOptions.has(option.words[0] ?? ""))
      ignored.push({ line: directiveText(option), reason: 'this option of "forward" is not supported' });
  const targetZones = from === "." ? zones : [zoneOf(from)];
  // Omit the root zone if it is forwarded to the host's DNS servers, because that is already the default.
  const isDefault = (zone: string) => zone === "." && servers.every((server) => server === hostServersPlaceholder);
  const forwardedZones = servers.length === 0 ? [] : targetZones.filter((zone) => !isDefault(zone));
  return { forwards: forwardedZones.map((zone) => ({ zone, servers })), ignored };
}

/** Returns the alias for a rewrite of one exact name. Such a rewrite also applies outside its server block. */
function aliasOf({ words }: Directive): NameAlias[] {
  const [, name, target] = /^rewrite (?:stop )?name (?:exact )?(\S+) (\S+)$/.exec(words.join(" ")) ?? [];
  return name === undefined || target === undefined
    ? []
    : [{ name: normalizeDomainName(name), target: normalizeDomainName(target) }];
}
