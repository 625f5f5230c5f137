/** Reports recent automatic failovers. The app runs again, but its owner must learn that writes may be missing. */
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { wherryCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";

const reportedForMs = 3_600_000;

/** The volumes of a namespace that have left the same node share one finding. */
export function failoverFindings(volumes: readonly Observed<PersistentVolume>[], nowMs: number): Finding[] {
  const moves = volumes.flatMap((volume) => {
    const { holder, promotion } = replicaRecordOf(volume) ?? {};
    const { namespace, name: claim } = volume.spec.claimRef ?? {};
    if (promotion?.kind !== "automatic" || nowMs - Date.parse(promotion.at) >= reportedForMs) return [];
    if (!namespace || !claim) return [];
    return { namespace, claim, holder, ...promotion };
  });
  return [...Map.groupBy(moves, ({ namespace, from }) => `${namespace} on ${from}`)].flatMap(
    ([about, [first]]): Finding[] => {
      if (first === undefined) return [];
      const { namespace, claim, from, holder, at } = first;
      return [
        {
          id: "FailedOver",
          about,
          severity: "medium",
          finding: `the data of ${namespace} failed over from ${from} to ${holder} at ${at}`,
          risk: `the last writes before ${from} was lost may be missing. Its data is kept, if it returns`,
          command: wherryCommand(["volume", "copies", claim], namespace),
          autoFixable: false,
        },
      ];
    },
  );
}
