import { jointRestartSteps } from "../../lib/peers/oldest_peer.ts";

interface NodeConnection {
  readonly name: string;
  readonly refusedVersion?: string | undefined;
}

/** The lines about the members and agents that the server refuses because their version is too old. */
export function refusedNodeLines(nodes: readonly NodeConnection[]): string[] {
  const refused = nodes.filter(({ refusedVersion }) => refusedVersion !== undefined);
  if (refused.length === 0) return [];
  const list = refused.map(({ name, refusedVersion }) => `${name} (${refusedVersion})`).join(", ");
  return [`Too old:\tthis server refuses ${list}`, `\t${jointRestartSteps}`];
}
