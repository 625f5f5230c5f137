/**
 * The paths of an agent's files, and checks that a data directory is not reused in another role. An agent is a worker
 * node without a store. A witness is a Raft voter that stores no data.
 */
import { createHash } from "node:crypto";
import type { Disk } from "../../env/disk.ts";
import { agentStateFile } from "../../wherry_api/cluster/agent_state.ts";
import { ConfigError } from "../config/settings.ts";

export const agentStatePath = (dataDir: string) => `${dataDir}/${agentStateFile}`;

/**
 * Returns the directory of the agent's offline cache. It is under /run, because the cache holds Secrets and must not
 * survive a reboot.
 */
export const offlineCacheDirectory = (dataDir: string) =>
  `/run/wherry-agent-${createHash("sha256").update(dataDir).digest("hex").slice(0, 16)}`;

/** Throws ConfigError if a server or a witness is about to use an agent's data directory. */
export async function assertNotAgentDirectory(disk: Disk, dataDir: string, role: "server" | "witness"): Promise<void> {
  if (!(await disk.exists(agentStatePath(dataDir)))) return;
  throw new ConfigError(
    `${dataDir} belongs to an agent, and cannot be used by a ${role}. To start the agent, run wherry up --agent, or set ` +
      `WHERRY_AGENT=true. To change this node's role, run wherry uninstall --data-dir ${dataDir} first`,
  );
}

/** Throws ConfigError if an agent is about to use the data directory of a server or a witness. */
export async function assertNotServerOrWitnessDirectory(disk: Disk, dataDir: string): Promise<void> {
  const has = (entry: string) => disk.exists(`${dataDir}/${entry}`);
  const isServer = (await has("store")) || (await has("pki/ca.key"));
  if (!isServer && !(await has("witness"))) return;
  throw new ConfigError(
    `${dataDir} belongs to a ${isServer ? "server" : "witness"}, and cannot be used by an agent. Choose an empty ` +
      `--data-dir. To change this node's role, remove it from its cluster (wherry member remove), and run ` +
      `wherry uninstall --data-dir ${dataDir} first`,
  );
}
