import type { App } from "../../model/apps.ts";
import { originOf } from "../../model/origins.ts";
import { linkToApp } from "../apps.tsx";
import { strings } from "./strings.ts";
import type { ProjectDetails } from "./use_project.ts";

interface ElsewhereProps {
  readonly project: ProjectDetails;
  /** The tab of a plain workload's own page that has the editor. */
  readonly tab: string;
  readonly apps?: readonly App[];
}

/** Says where an app is changed if its page has no form for that. Renders nothing if it has one. */
export function EditElsewhere({ project, tab, apps = project.apps }: ElsewhereProps) {
  const { origin, may, sources, saved } = project;
  const { elsewhere: texts } = strings;
  if (project.isEditable || !project.isLoaded) return null;
  if (!may.operate) return <p class="quiet">{texts.viewOnly}</p>;
  const plain = apps.filter((app) => {
    const { source, record } = originOf(project.origins, app);
    return origin !== "compose" && (source ?? record) === undefined;
  });
  if (plain.length === 0) {
    const hasSource = sources.length > 0 || project.releases[0]?.source !== undefined;
    return <p class="quiet">{hasSource ? texts.inGit : saved ? texts.inFiles : texts.filesNotSaved}</p>;
  }
  return (
    <p class="buttons quiet">
      {texts.perService}
      {plain.map((app) => (
        <a key={app.uid} href={linkToApp(app, tab)}>
          {app.name}
        </a>
      ))}
    </p>
  );
}
