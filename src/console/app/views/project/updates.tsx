/** The part of an app's page that gets newer images, and a newer version of its template. */

import { useState } from "preact/hooks";
import { templateFileOf } from "../../../../apps/compose/project/header.ts";
import type { DeployRequest } from "../../../../apps/deploy/protocol/protocol.ts";
import { movedToTemplate } from "../../../../apps/templates/newer_version.ts";
import type { TemplateList } from "../../../../apps/templates/protocol.ts";
import { updateStates } from "../../../../apps/updates/report.ts";
import { wherryCommand } from "../../../../health/diagnosis/command_text.ts";
import { builtImagePrefix } from "../../../../wherry_api/deploy/built_images.ts";
import { Card, Command, Failure } from "../../components.tsx";
import { usePolled } from "../../hooks.ts";
import { useRecordConfigMaps } from "../../origins.ts";
import { confirmAction, Notice, useAction } from "../../ui/index.ts";
import { templatePath } from "../deploy/deploy_api.ts";
import { useNamespace } from "../forks/fork_banner.tsx";
import { sendSourceRequest } from "../sources/source_api.ts";
import { strings } from "./strings.ts";
import type { ProjectDetails } from "./use_project.ts";

const { updates: texts } = strings;

interface UpdatesProps {
  readonly project: ProjectDetails;
  /** The Compose project's original name. */
  readonly app: string;
  readonly nowMs: number;
}

export function UpdatesCard({ project, app, nowMs }: UpdatesProps) {
  const { namespace, saved } = project;
  const source = project.may.sync ? project.sources[0]?.name : undefined;
  const states = updateStates([useNamespace(namespace) ?? {}], useRecordConfigMaps(namespace).items, nowMs);
  const report = states.find(({ entry }) => entry.app === app)?.report;
  const hasPulledImage = project.releases[0]?.images.some(({ image }) => !image.startsWith(builtImagePrefix)) !== false;
  const { run, isBusy, failure } = useAction();
  const [skipRehearsal, setSkipRehearsal] = useState(false);
  const pull = async () => {
    if (source === undefined)
      return location.assign(project.linkTo("settings", skipRehearsal ? "pull-untried" : "pull"));
    const question = { title: texts.pull, text: texts.pullSource(source), confirmLabel: texts.pull };
    if (!(await confirmAction({ ...question, buttonStyle: "primary" }))) return;
    await sendSourceRequest("POST", [source, "deploy"], { pull: true, skipRehearsal });
    location.assign(project.linkTo("releases"));
  };
  const button = (
    <button type="button" disabled={isBusy} onClick={() => run(pull)}>
      {texts.pull}
    </button>
  );
  return (
    <Card title={texts.title} actions={(source ?? saved) && button}>
      <Failure failure={failure} />
      <p>{report ? texts.automatic(report.schedule ?? "", report.summary) : texts.manual}</p>
      {!report && hasPulledImage && project.may.operate && (
        <details class="footnote">
          <summary>{texts.howToSchedule}</summary>
          <Command
            line={wherryCommand(
              ["deploy", "--name", app, "--saved-files", "--auto-update", "@daily"],
              namespace === app ? undefined : namespace,
            )}
          />
        </details>
      )}
      {report && (source ?? saved) && (
        <label class="choice">
          <input type="checkbox" checked={skipRehearsal} onChange={() => setSkipRehearsal(!skipRehearsal)} />
          {texts.skipRehearsal}
        </label>
      )}
      {saved && <NewerTemplate files={saved.files} link={project.linkTo("settings", "template")} />}
    </Card>
  );
}

function NewerTemplate({ files, link }: Pick<DeployRequest, "files"> & { readonly link: string }) {
  const name = templateFileOf(files)?.name;
  const { value } = usePolled<TemplateList>(name && templatePath(name), 600_000);
  const template = value?.items.find((one) => one.name === name);
  if (template?.files === undefined) return null;
  const { replacesFiles, notes } = movedToTemplate(files, template.files);
  if (!replacesFiles) return null;
  return (
    <Notice tone="info">
      <p>{texts.templateDiffers(template.name, notes)}</p>
      <a href={link}>{texts.previewTemplate}</a>
    </Notice>
  );
}
