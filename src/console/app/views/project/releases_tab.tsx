import { Card } from "../../components.tsx";
import { Releases } from "../releases/releases.tsx";
import { useReleases } from "../releases/use_releases.ts";
import { Commits, StateNotice } from "../sources/source_parts.tsx";
import { EditElsewhere } from "./edit_elsewhere.tsx";
import { strings } from "./strings.ts";
import type { ProjectTabProps } from "./use_project.ts";

export function ReleasesTab({ project, nowMs }: ProjectTabProps) {
  const { deployments, sources } = project;
  const releasesOf = useReleases(project.namespace);
  return (
    <>
      {sources.map((source) => (
        <StateNotice key={source.name} source={source} />
      ))}
      {deployments.map((id) => (
        <Releases key={`${id.type}/${id.name}`} id={id} showsName={deployments.length > 1} nowMs={nowMs} />
      ))}
      {project.isLoaded && deployments.every((id) => releasesOf(id).length === 0) && (
        <Card title={strings.tabs.releases}>
          <p>{strings.noReleases}</p>
          {sources.map((source) => (
            <Commits key={source.name} source={source} nowMs={nowMs} />
          ))}
          <EditElsewhere project={project} tab="history" />
        </Card>
      )}
    </>
  );
}
