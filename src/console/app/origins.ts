import { useMemo } from "preact/hooks";
import { recordKey, recordLabel } from "../../apps/model/record/keys.ts";
import type { Source } from "../../apps/sources/definition/source.ts";
import { sourcesPath } from "../../apps/sources/definition/sources_path.ts";
import { useLiveObjects, usePolled } from "./hooks.ts";
import type { LiveObject } from "./live_objects.ts";
import { type OriginCandidates, parseRecord } from "./model/origins.ts";
import { pathOf } from "./model/paths.ts";

type RecordConfigMap = LiveObject & {
  readonly metadata: { readonly resourceVersion?: string };
  readonly data?: Readonly<Record<string, string>>;
};

export const useRecordConfigMaps = (namespace: string | undefined) =>
  useLiveObjects<RecordConfigMap>(`${pathOf("v1", "configmaps", namespace)}?labelSelector=${recordLabel}`);

/**
 * Loads the lists that show where apps came from: the Git sources and the deployment records. A deployment record is a
 * ConfigMap that lists the objects that a deploy applied. Each list is empty if the user may not read it.
 */
export function useOrigins(namespace: string | undefined): OriginCandidates & { readonly loaded: boolean } {
  const sources = usePolled<{ readonly items: readonly Source[] }>(sourcesPath, 5000);
  const recordConfigMaps = useRecordConfigMaps(namespace);
  const records = useMemo(
    () => recordConfigMaps.items.flatMap(({ data }) => parseRecord(data?.[recordKey])),
    [recordConfigMaps.items],
  );
  const loaded =
    (sources.value ?? sources.failure) !== undefined &&
    (recordConfigMaps.loaded || recordConfigMaps.failure !== undefined);
  return { sources: sources.value?.items ?? [], records, loaded };
}
