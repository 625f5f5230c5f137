/** The meaning of `--token`. It follows from the token's form, so it is the same at every start. */
import type { Disk } from "../../env/disk.ts";
import { caHash, isJoinToken, parseJoinToken } from "../../kinds/core/bootstrap_token.ts";
import { ConfigError } from "../process/settings.ts";

interface TokenFlags {
  readonly server: string | undefined;
  readonly token: string | undefined;
  readonly dataDir: string;
}

/** Has the hash of the cluster's CA on a witness, which gets no certificates. */
const caHashPath = (dataDir: string) => `${dataDir}/pki/ca.sha256`;

/** The admin token that `--token` sets. A join token is never one. */
export function adminTokenOf({ token }: Pick<TokenFlags, "token">): string | undefined {
  return token === undefined || isJoinToken(token) ? undefined : token;
}

/** Rejects with ConfigError if a server would found a cluster although it was given a join token. */
export function rejectFoundingWithJoinToken({ token }: Pick<TokenFlags, "token">): void {
  if (token === undefined || !isJoinToken(token)) return;
  throw new ConfigError(
    "--token is a join token, but --server is missing. To join a cluster, add --server https://ADDRESS:6443. " +
      "To create a new cluster, remove --token",
  );
}

/** For a node that has joined. Rejects with ConfigError unless `--server` and `--token` fit the cluster that it is in. */
export async function checkLaterStart({ server, token, dataDir }: TokenFlags, disk: Disk): Promise<void> {
  if (token === undefined) return;
  if (server !== undefined && !isJoinToken(token))
    throw new ConfigError(
      "--token is not a join token, but --server is set. This node has already joined its cluster, and needs no " +
        "token: remove --token. To set a server's admin token with --token, remove --server",
    );
  const named = parseJoinToken(token)?.caSha256;
  const own = await ownCaHash(dataDir, disk);
  if (named === undefined || own === undefined || named === own) return;
  throw new ConfigError(
    `--token is for a different cluster than the one that ${dataDir} belongs to. To stay in this cluster, remove ` +
      `--server and --token. To move this host, remove it from this cluster (wherry member remove), and run ` +
      `wherry uninstall --data-dir ${dataDir} first`,
  );
}

/** Lets `checkLaterStart` recognise the cluster that a witness has joined with this token. */
export async function rememberCluster({ token, dataDir }: TokenFlags, disk: Disk): Promise<void> {
  const hash = parseJoinToken(token ?? "")?.caSha256;
  if (hash !== undefined) await disk.writeFileAtomic(caHashPath(dataDir), new TextEncoder().encode(`${hash}\n`));
}

async function ownCaHash(dataDir: string, disk: Disk): Promise<string | undefined> {
  const read = async (path: string) =>
    (await disk.exists(path)) ? new TextDecoder().decode(await disk.readFile(path)).trim() : undefined;
  const caPem = await read(`${dataDir}/pki/ca.crt`);
  return caPem === undefined ? read(caHashPath(dataDir)) : caHash(caPem);
}
