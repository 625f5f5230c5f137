/** Finds the package for a host, and verifies it against the release's SHA256SUMS, as install.sh does. */
import { createHash } from "node:crypto";
import type { Architecture } from "../../env/architecture.ts";
import { describeError } from "../../env/log.ts";
import { checksumInList } from "../../lib/checksum_list.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { absolutePath, baseName, directoryOf } from "../path.ts";
import type { HostFacts } from "./host_facts.ts";
import { releaseUrl } from "./release_url.ts";

export interface Package {
  readonly name: string;
  /** The version in its name, which leaves out the commit. */
  readonly version: string;
  readonly kind: HostFacts["packageKind"];
  /** The directory or URL that has the file. */
  readonly source: string;
  readonly sha256: string;
}

export interface WantedPackage {
  readonly kind: HostFacts["packageKind"];
  readonly architecture: Architecture;
  /** Undefined accepts the one version that `--from` has. */
  readonly version: string | undefined;
}

export const withoutCommit = (version: string): string => version.replace(/\+.*/, "");

const isUrl = (source: string) => /^https?:\/\//.test(source);

const fileNameOf = ({ kind, architecture }: WantedPackage, version: string) =>
  kind === "deb" ? `wherry_${version}_${architecture}.deb` : `wherry-${version}-linux-${architecture}.tar.xz`;

/** Looks in `from`, or else beside this executable and then in the release. */
export async function findPackage(cli: Cli, from: string | undefined, wanted: WantedPackage): Promise<Package> {
  const problems: string[] = [];
  for (const location of from === undefined ? defaultLocations(cli, wanted) : [from]) {
    try {
      return await packageIn(cli, location, wanted);
    } catch (error) {
      problems.push(`  ${describeError(error)}`);
    }
  }
  throw new UsageError(
    [
      `cannot find ${fileNameOf(wanted, wanted.version ?? "VERSION")}, so nothing was changed:`,
      ...problems,
      "Use --from with the directory or URL that has this package and its SHA256SUMS",
    ].join("\n"),
  );
}

function defaultLocations({ env }: Cli, { version }: WantedPackage): string[] {
  const ownVersion = withoutCommit(env.version);
  const release = releaseUrl?.replaceAll(ownVersion, version ?? ownVersion);
  return [env.executablePath && directoryOf(env.executablePath), release].flatMap((location) => location ?? []);
}

/** `location` is a directory, a URL of one, or the package itself. */
async function packageIn(cli: Cli, location: string, wanted: WantedPackage): Promise<Package> {
  const path = isUrl(location) ? location.replace(/\/+$/, "") : absolutePath(cli.env.workingDirectory, location);
  const givenName = /\.(deb|tar\.xz)$/.test(path) ? baseName(path) : undefined;
  const source = givenName === undefined ? path : path.slice(0, -givenName.length - 1);
  const checksums = new TextDecoder().decode(await read(cli, source, "SHA256SUMS"));
  const listed = [...checksums.matchAll(/[ *](wherry[_-]([0-9A-Za-z.-]+)(?:_\w+\.deb|-linux-\w+\.tar\.xz))\r?$/gm)]
    .map(([, name = "", version = ""]) => ({ name, version }))
    .filter(({ name, version }) => name === fileNameOf(wanted, version) && name === (givenName ?? name));
  const matching = listed.filter(({ version }) => version === (wanted.version ?? version));
  const [found] = matching;
  const sha256 = found && checksumInList(checksums, found.name);
  const versions = listed.map(({ version }) => version).join(", ");
  if (matching.length > 1) throw new Error(`${path} has several versions: ${versions}`);
  if (found === undefined || sha256 === undefined)
    throw new Error(listed.length === 0 ? `${path} has no such package` : `${path} has only version ${versions}`);
  if (!isUrl(source) && !(await cli.env.disk.exists(`${source}/${found.name}`)))
    throw new Error(`${source}/${found.name} does not exist`);
  return { ...found, kind: wanted.kind, source, sha256 };
}

/** Throws if the bytes do not match the checksum. */
export async function readPackage(cli: Cli, { source, name, sha256 }: Package): Promise<Uint8Array> {
  const bytes = await read(cli, source, name);
  const actual = createHash("sha256").update(bytes).digest("hex");
  if (actual === sha256) return bytes;
  throw new Error(
    `${source}/${name} is incomplete or was altered, so nothing was changed: its SHA-256 checksum is ${actual}, but SHA256SUMS lists ${sha256}. Download it again`,
  );
}

const downloadLimits = { maxBytes: 500e6, bodyIdleMs: 60_000, totalMs: 3_600_000 };

async function read({ env }: Cli, source: string, name: string): Promise<Uint8Array> {
  const path = `${source}/${name}`;
  if (!isUrl(source)) {
    if (!(await env.disk.exists(path))) throw new Error(`${path} does not exist`);
    return env.disk.readFile(path);
  }
  try {
    const response = await env.httpClient.fetch(path, { isExternal: true, limits: downloadLimits });
    if (!response.ok) throw new Error(`HTTP status ${response.status}`);
    return new Uint8Array(await response.arrayBuffer());
  } catch (error) {
    throw new Error(`cannot get ${path}: ${describeError(error)}`);
  }
}
