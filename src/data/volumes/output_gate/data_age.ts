/** The time for which a volume cannot have lost a write. See "A flush" in DESIGN.md. */
import type { ReplicaRecord } from "../../../kinds/storage/replicated.ts";

export type Uptime = NonNullable<NonNullable<ReplicaRecord["promotion"]>["tookOver"]>;

/** Returns the lowest age of the volumes. Only their holder can compute it. */
export function dataAgeMsOf(records: readonly ReplicaRecord[], { bootId, uptimeMs }: Uptime): number {
  const ages = records.map(({ promotion: { tookOver, dataAgeMs = 0 } = {} }) =>
    tookOver?.bootId === bootId ? uptimeMs - tookOver.uptimeMs + dataAgeMs : uptimeMs,
  );
  return Math.min(uptimeMs, ...ages);
}
