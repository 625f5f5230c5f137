/**
 * Finds volumes that a workload uses together but that are on different nodes. `wherry volume move` in versions before
 * 0.2.1 could cause this.
 */

import { groupsOf, takeInventory } from "../../../cluster/inventory/inventory.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";
import type { ProtectionInput } from "./volume_protection.ts";

const unsettledReplicaStates: readonly (string | undefined)[] = ["Switching", "Fencing", "Promoting", "Conflict"];

export function splitGroupFindings({ volumes, claims, pods }: ProtectionInput): Finding[] {
  return groupsOf(takeInventory({ volumes, claims, pods })).flatMap(({ items }): Finding[] => {
    const members = items.flatMap(({ kind, claim, volume, node }) =>
      kind === "claim" && claim && volume && node !== undefined ? [{ ...claim.metadata, volume, node }] : [],
    );
    const [first] = members;
    if (first === undefined || members.every(({ node }) => node === first.node)) return [];
    // Do not report a temporary split. The volumes can briefly be on different nodes during a failover, a move or a
    // restore. A move or a restore is recognized by its lock (a "hold") on one of the volumes.
    if (members.some(({ volume }) => holdOf(volume) || unsettledReplicaStates.includes(replicaRecordOf(volume)?.state)))
      return [];
    const locations = members.map(({ name, node }) => `${name} on ${node}`).join(", ");
    return [
      {
        id: "VolumesOnDifferentNodes",
        about: `${first.namespace}/${first.name}`,
        severity: "high",
        finding: `volumes that pods in ${first.namespace} use together are on different nodes: ${locations}`,
        risk: "the containers cannot be scheduled",
        command: wherryCommand(["volume", "move", first.name, "--to", first.node], first.namespace),
        autoFixable: false,
      },
    ];
  });
}
