/** The stored state of a conversion: a ConfigMap that the route creates, and the leader works off. */
import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import { type ConfigMap, configMapKind } from "../../../kinds/core/config_map.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { fieldOf } from "../../../lib/record.ts";

export const conversionLabel = "wherry.io/conversion";
export const conversionNamespace = "kube-system";
/** The operation of the volumes' holds. */
export const convertOperation = "convert";
const dataKey = "conversion.json";

export const StoredVolume = z.custom<Observed<PersistentVolume>>(
  (value) => typeof fieldOf(value, "metadata", "name") === "string" && fieldOf(value, "spec", "local") !== undefined,
);

const Member = z.object({
  claim: z.string(),
  className: z.string(),
  node: z.string(),
  usedBytes: z.number(),
  /** The volume's size afterwards, as a quantity. */
  size: z.string(),
  /** The first epoch. It is above 1 only if a restore has made a replicated volume local again. */
  epoch: z.int(),
  /** The volume before the conversion. The trash needs it, also if the volume is deleted meanwhile. */
  source: StoredVolume,
});
export type Member = z.infer<typeof Member>;

const Conversion = z.object({
  version: z.literal(1),
  id: z.string(),
  namespace: z.string(),
  /** "converted" and "failed" last until the data that is no longer used has been cleared away. */
  phase: z.enum(["converting", "converted", "failed"]),
  sinceMs: z.number(),
  /** The current step or the outcome, for the owner. */
  message: z.string(),
  members: z.array(Member),
});
export type Conversion = z.infer<typeof Conversion>;

export const objectNameOf = (id: string) => ({ namespace: conversionNamespace, name: `wherry-conversion-${id}` });

export const configMapOf = (conversion: Conversion): ConfigMap => ({
  metadata: { ...objectNameOf(conversion.id), labels: { [conversionLabel]: "true" } },
  data: { [dataKey]: JSON.stringify(conversion) },
});

/** Undefined if the object is damaged, or of a later release. */
export function conversionOf({ data }: Observed<ConfigMap>): Conversion | undefined {
  return tryParseJsonAs(Conversion, data?.[dataKey]);
}

export async function listConversions(client: Client): Promise<Conversion[]> {
  const { items } = await client.list(configMapKind, {
    namespace: conversionNamespace,
    labelSelector: conversionLabel,
  });
  return items.flatMap((one) => conversionOf(one) ?? []);
}
