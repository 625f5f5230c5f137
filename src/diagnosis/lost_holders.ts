/** Finds replicated volumes whose holder is unreachable or removed. */
import { copyAgeMs, replicaRecordOf } from "../kinds/storage/replicated.ts";
import { humanDuration } from "../lib/duration.ts";
import { command } from "./command_text.ts";
import { podsUsing, restoreCommand } from "./local_volumes.ts";
import { isUnreachable } from "./node_causes.ts";
import type { StorageState, VolumeProblem } from "./storage_state.ts";

export function lostHolders({ nodes, pods, volumes = [], nowMs }: StorageState): VolumeProblem[] {
  // The user may not list nodes, so a missing node proves nothing.
  if (nodes.length === 0) return [];
  const nodeNamed = (name: string | undefined) => nodes.find(({ metadata }) => metadata.name === name);
  return volumes.flatMap((volume): VolumeProblem[] => {
    const record = replicaRecordOf(volume);
    const { namespace, name } = volume.spec.claimRef ?? {};
    if (record === undefined || volume.status.phase !== "Bound" || !namespace || !name) return [];
    const { holder, standby, state } = record;
    const [holderNode, standbyNode] = [nodeNamed(holder), nodeNamed(standby)];
    if (holderNode !== undefined && !isUnreachable(holderNode)) return [];
    const about = `${namespace}/${name}`;
    const where = holderNode === undefined ? "no longer in the cluster" : "unreachable";
    const problem = (evidence: string, text: string, line: string, hint: string): VolumeProblem[] => [
      {
        about,
        hint,
        pods: podsUsing(pods, { namespace, name }),
        risk: ` until ${holder} is back or the volume has another holder`,
        cause: {
          id: holderNode === undefined ? "VolumeOnRemovedNode" : "VolumeOnLostNode",
          summary: `the replicated volume of the PVC ${about} is held by the node ${holder}, which is ${where}`,
          evidence,
          remedy: { text, command: line },
        },
      },
    ];
    if (state === "Fencing" || (state === "Protected" && record.armed && record.failoverBlocked === undefined)) {
      const list = command(["volume", "list"], namespace);
      return problem(
        `it is ${state}`,
        `It fails over to ${standby} automatically. To follow that, run`,
        list,
        "it fails over automatically",
      );
    }
    const ageMs = copyAgeMs(record, nowMs);
    if (ageMs === undefined || standbyNode === undefined || isUnreachable(standbyNode)) {
      const remove = holderNode === undefined ? "" : `run "${command(["delete", "node", holder])}", and then `;
      return problem(
        ageMs === undefined ? "no other node has a complete copy" : `its standby ${standby} is unavailable too`,
        `Bring back a node that has the data if you can. Otherwise ${remove}restore the last backup`,
        restoreCommand(volume, { namespace, name }),
        `only if ${holder} is permanently lost and deleted`,
      );
    }
    return problem(
      `${standby} has a copy${ageMs === 0 ? "" : ` that is ${humanDuration(ageMs)} old`}`,
      `Start ${holder} again if you can, because the copy lacks the last writes. Otherwise make sure that it is ` +
        "powered off, and continue from the copy. The command shows its age and asks first",
      command(["volume", "promote", name], namespace),
      `only if ${holder} is powered off; the copy on ${standby} lacks the last writes`,
    );
  });
}
