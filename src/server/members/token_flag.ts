/**
 * Interprets `--token` as a join token or as the admin token. The choice depends on the token's format rather than on
 * the node's state, so the flag means the same at every start.
 */

import type { Disk } from "../../env/disk.ts";
import { caHash, isJoinToken, parseJoinToken, tokenWarningFile } from "../../wherry_api/cluster/bootstrap_token.ts";
import { ConfigError } from "../config/settings.ts";

interface TokenFlags {
  readonly server: string | undefined;
  readonly token: string | undefined;
  readonly dataDir: string;
}

/**
 * The file in which a witness (a member that only votes) stores the hash of the cluster's CA. A witness gets no
 * certificates, so it has no ca.crt to compute the hash from.
 */
const caHashPath = (dataDir: string) => `${dataDir}/pki/ca.sha256`;

/**
 * Returns the admin token that `--token` sets. Returns undefined if the value is a join token, or if `--server` is set.
 */
export function adminTokenOf({ server, token }: Pick<TokenFlags, "server" | "token">): string | undefined {
  return token === undefined || server !== undefined || isJoinToken(token) ? undefined : token;
}

/** Throws ConfigError if a server would create a new cluster although it was given a join token. */
export function rejectJoinTokenWithoutServer({ token }: Pick<TokenFlags, "token">): void {
  if (token === undefined || !isJoinToken(token)) return;
  throw new ConfigError(
    "--token is a join token, but --server is missing. To join a cluster, add --server https://ADDRESS:6443. " +
      "To create a new cluster, remove --token",
  );
}

/**
 * Checks `--token` on a node that has already joined. If the token is unsuitable and will be ignored, returns a warning
 * and saves it for `wherry doctor`. Even a token for another cluster causes only a warning, because versions before
 * 0.2.1 tolerated such a token, and the node must still start after an upgrade.
 */
export async function checkTokenAfterJoin(flags: TokenFlags, disk: Disk): Promise<string | undefined> {
  const warning = await tokenWarning(flags, disk);
  const path = `${flags.dataDir}/${tokenWarningFile}`;
  try {
    if (warning !== undefined) await disk.writeFileAtomic(path, new TextEncoder().encode(`${warning}\n`));
    else if (await disk.exists(path)) await disk.remove(path);
  } catch {
    // Ignore a failed write, because a node with a full disk must still start. The caller logs the warning anyway.
  }
  return warning;
}

async function tokenWarning({ server, token, dataDir }: TokenFlags, disk: Disk): Promise<string | undefined> {
  if (token === undefined) return undefined;
  const advice = "This node stays in its cluster, and needs no token: remove --token";
  if (server !== undefined && !isJoinToken(token))
    return `--token is not used, because it is not a join token and --server is set. ${advice}`;
  const tokenCaHash = parseJoinToken(token)?.caSha256;
  const clusterCaHash = await ownCaHash(dataDir, disk);
  if (tokenCaHash === undefined || clusterCaHash === undefined || tokenCaHash === clusterCaHash) return undefined;
  return `--token is not used, because it is for a different cluster than the one that ${dataDir} belongs to. ${advice}`;
}

/**
 * Saves the CA hash from a witness's join token, so that `checkTokenAfterJoin` can tell which cluster the witness has
 * joined.
 */
export async function saveCaHash({ token, dataDir }: TokenFlags, disk: Disk): Promise<void> {
  const hash = parseJoinToken(token ?? "")?.caSha256;
  if (hash !== undefined) await disk.writeFileAtomic(caHashPath(dataDir), new TextEncoder().encode(`${hash}\n`));
}

/** The hash of the CA of the cluster that the data directory belongs to. */
export async function ownCaHash(dataDir: string, disk: Disk): Promise<string | undefined> {
  const read = async (path: string) =>
    (await disk.exists(path)) ? new TextDecoder().decode(await disk.readFile(path)).trim() : undefined;
  const caPem = await read(`${dataDir}/pki/ca.crt`);
  return caPem === undefined ? read(caHashPath(dataDir)) : caHash(caPem);
}
