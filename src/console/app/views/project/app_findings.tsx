import { useEffect } from "preact/hooks";
import type { Finding } from "../../../../health/diagnosis/finding.ts";
import { appFindingsPath } from "../../../../wherry_api/cluster/overview.ts";
import { Failure } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { useRecordConfigMaps } from "../../origins.ts";
import { Findings } from "../findings.tsx";
import type { ProjectTabProps } from "./use_project.ts";

/** Shows what `wherry status APP` reports to this user. */
export function AppFindings({ project: { id, namespace, name } }: Pick<ProjectTabProps, "project">) {
  const {
    value = [],
    failure,
    refresh,
  } = usePolled<Finding[]>(id && `${appFindingsPath}?${new URLSearchParams(id)}`, 30_000);
  // Most findings come from the app's record, and must not outlast the deploy that ends them.
  const versions = useRecordConfigMaps(namespace).items.map(({ metadata }) => metadata.resourceVersion);
  useEffect(refresh, [versions.join()]);
  // The pages about all backups are for administrators.
  const appRoute = ["project", namespace, name, "data"];
  return (
    <>
      {/* The frame reports a server that cannot be reached. */}
      {failure?.status !== 0 && <Failure failure={failure} />}
      <Findings findings={value.map((one) => (/Backup/.test(one.id) ? { ...one, appRoute } : one))} />
    </>
  );
}
