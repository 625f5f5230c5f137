import type { AnyKind } from "../../../kinds/kind.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { changesOf } from "../../fields/changes.ts";
import { fieldsOf } from "../../fields/configuration.ts";
import { difference, isEmptySet } from "../../fields/field_set.ts";
import type { Owned } from "../../fields/managers.ts";
import { type ApiObject, copyJson, type Fields } from "../object.ts";

/**
 * The bridge from `kubectl apply` to `kubectl apply --server-side`. Client-side apply keeps what it applied in an annotation:
 * fields that still are as it says are kubectl's, whoever is recorded as their manager, and no conflict.
 */
export const lastApplied = "kubectl.kubernetes.io/last-applied-configuration";
/** Of all annotations of an object, in bytes. */
const annotationsLimit = 256 * 1024;

/** The conflicts that remain. */
export function lastAppliedOwns(kind: AnyKind, live: Readonly<Fields>, conflicts: readonly Owned[]): readonly Owned[] {
  const config = configurationIn(live);
  if (config === undefined || config.apiVersion !== kind.apiVersion) return conflicts;
  const { changed, removed } = changesOf(kind.schema, config, live);
  const own = difference(difference(fieldsOf(kind.schema, config), changed), removed);
  return conflicts
    .map((conflict) => ({ ...conflict, set: difference(conflict.set, own) }))
    .filter(({ set }) => !isEmptySet(set));
}

function configurationIn({ metadata }: Readonly<Fields>): Fields | undefined {
  const annotations = isRecord(metadata) ? metadata.annotations : undefined;
  const text = isRecord(annotations) ? annotations[lastApplied] : undefined;
  if (typeof text !== "string" || text === "") return undefined;
  try {
    const config: unknown = JSON.parse(text);
    return isRecord(config) ? config : undefined;
  } catch {
    // A person may have written it: then it proves nothing.
    return undefined;
  }
}

/** Keeps the annotation true, where there is one, so that `kubectl apply` can be used again. */
export function withLastApplied(object: ApiObject, config: ApiObject): void {
  const { annotations } = object.metadata;
  if (annotations?.[lastApplied] === undefined) return;
  const said = copyJson(config);
  delete said.metadata.annotations?.[lastApplied];
  const others = { ...annotations };
  delete others[lastApplied];
  const text = `${stringifyJson(said)}\n`;
  const size = Object.entries({ ...others, [lastApplied]: text }).reduce(
    (sum, [key, value]) => sum + new TextEncoder().encode(key + value).length,
    0,
  );
  object.metadata.annotations = size > annotationsLimit ? others : { ...others, [lastApplied]: text };
}
