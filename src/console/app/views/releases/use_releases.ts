import { useMemo } from "preact/hooks";
import { recordKey, releasesKey } from "../../../../apps/model/record/keys.ts";
import type { DeploymentId } from "../../../../apps/model/record/record.ts";
import { parseReleases, type Release, withShownOutcome } from "../../../../apps/model/releases/release.ts";
import { parseRecord } from "../../model/origins.ts";
import { useRecordConfigMaps } from "../../origins.ts";

/**
 * Watches the releases in a namespace. Returns a function that lists the releases of one deployment (a Compose project
 * or a named set of manifests), newest first.
 */
export function useReleases(namespace: string): (id: DeploymentId | undefined) => readonly Release[] {
  const { items } = useRecordConfigMaps(namespace);
  const deployments = useMemo(
    () =>
      items.flatMap(({ data }) =>
        parseRecord(data?.[recordKey]).map(({ id }) => ({
          ...id,
          releases: parseReleases(data?.[releasesKey]).map(withShownOutcome),
        })),
      ),
    [items],
  );
  return (id) => deployments.find(({ type, name }) => type === id?.type && name === id?.name)?.releases ?? [];
}
