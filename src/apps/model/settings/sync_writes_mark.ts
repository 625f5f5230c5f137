/** The setting `syncWrites` marks an app's objects. The proxy and the holders do the rest (volumes/output_gate/). */

import type { AnyObject } from "../../../client/rest/object.ts";
import { syncWritesAnnotation } from "../../../kinds/storage/replicated.ts";
import { listAt } from "../../../lib/record.ts";
import { redisCommandWith } from "../../compose/source_code/databases.ts";
import { mainContainersOf, templateOf } from "../objects/fields.ts";
import { isKind } from "../objects/workloads.ts";
import { withAnnotation } from "./failover_mark.ts";

type Live = Parameters<typeof isKind>[0] & { readonly object: AnyObject };

const isMarked = ({ metadata }: Pick<AnyObject, "metadata">) =>
  metadata?.annotations?.[syncWritesAnnotation] === "true";

/** Old ReplicaSets keep their mark, so only Deployments count. */
export const isSyncWritesOn = (objects: readonly Live[]): boolean =>
  objects.some((one) => isKind(one, "Deployment") && isMarked(one.object));

/** Also makes the Redis of `--with redis` write before it answers, so that the two always change together. */
export function withSyncWritesMark<T extends Pick<AnyObject, "kind" | "metadata">>(object: T, isOn: boolean): T {
  if (isMarked(object) === isOn || !/^(Deployment|Service)$/.test(object.kind ?? "")) return object;
  const marked = structuredClone(withAnnotation(object, syncWritesAnnotation, isOn ? "true" : undefined));
  for (const container of mainContainersOf(templateOf(marked)?.spec)) {
    const args = redisCommandWith(listAt(container, "args"), { syncsEachWrite: isOn });
    if (args !== undefined) Object.assign(Object(container), { args });
  }
  return marked;
}
