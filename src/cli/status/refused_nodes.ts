import type { NodeConnection } from "../../health/diagnosis/observation.ts";
import { jointRestartSteps } from "../../lib/peers/oldest_peer.ts";
import type { Members } from "./members.ts";

/** The lines about the members and agents that the server refuses because their version is too old. */
export function refusedNodeLines(nodes: readonly NodeConnection[]): string[] {
  const refused = nodes.filter(({ refusedVersion }) => refusedVersion !== undefined);
  if (refused.length === 0) return [];
  const list = refused.map(({ name, refusedVersion }) => `${name} (${refusedVersion})`).join(", ");
  return [`Too old:\tthis server refuses ${list}`, `\t${jointRestartSteps}`];
}

/** What to do without quorum. Refused members may have a quorum of their own, so a recovery would split the cluster. */
export function lostQuorumLines({ members }: Members): string[] {
  const missing = members.filter(({ role, connected }) => role !== "learner" && !connected);
  if (missing.every(({ refusedVersion }) => refusedVersion === undefined))
    return [
      "Next step:\tstart the unreachable members or restore the network; the cluster then recovers automatically",
      'Last resort:\tif they are permanently lost, restart this server with "wherry up --recover majority"',
      "\tto continue as a one-server cluster; recent writes may be lost",
    ];
  const lines = [
    "Next step:\tupgrade the members that are too old, and restart all nodes together, as described above",
  ];
  const lostNames = missing.filter(({ refusedVersion }) => refusedVersion === undefined).map(({ name }) => name);
  if (lostNames.length > 0) lines.push(`\tAlso start ${lostNames.join(", ")}, or restore the network`);
  return lines;
}
