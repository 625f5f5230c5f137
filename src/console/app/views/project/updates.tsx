/** The part of a project's page that gets newer images, and a newer version of its template. */

import { useState } from "preact/hooks";
import { templateFileOf } from "../../../../apps/compose/template/header.ts";
import { updateReports } from "../../../../apps/deploy/updates/report.ts";
import { movedToTemplate } from "../../../../apps/templates/newer_version.ts";
import type { TemplateList } from "../../../../apps/templates/protocol.ts";
import { wherryCommand } from "../../../../health/diagnosis/command_text.ts";
import { Card, Command, Failure } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { useRecordConfigMaps } from "../../origins.ts";
import { confirmAction, Notice, useAction } from "../../ui/index.ts";
import { templatePath } from "../deploy/deploy_api.ts";
import { useNamespace } from "../forks/fork_banner.tsx";
import { sendSourceRequest } from "../sources/source_api.ts";
import type { SavedFiles } from "./saved_files.tsx";
import { strings } from "./strings.ts";

const { updates: texts } = strings;

interface UpdatesProps {
  readonly namespace: string;
  readonly app: string;
  readonly source: string | undefined;
  readonly savedFiles: SavedFiles | undefined;
  readonly nowMs: number;
}

export function UpdatesCard({ namespace, app, source, savedFiles, nowMs }: UpdatesProps) {
  const reports = updateReports([useNamespace(namespace) ?? {}], useRecordConfigMaps(namespace).items, nowMs);
  const report = reports.find((one) => one.app === app);
  const { run, isBusy, failure } = useAction();
  const [skipRehearsal, setSkipRehearsal] = useState(false);
  const pull = async () => {
    if (source === undefined) return location.assign(`${savedFiles?.editLink}/pull${skipRehearsal ? "-untried" : ""}`);
    const question = { title: texts.pull, text: texts.pullSource(source), confirmLabel: texts.pull };
    if (!(await confirmAction({ ...question, buttonStyle: "primary" }))) return;
    await sendSourceRequest("POST", [source, "deploy"], { pull: true, skipRehearsal });
    location.assign(linkTo("sources", source));
  };
  const button = (
    <button type="button" disabled={isBusy} onClick={() => run(pull)}>
      {texts.pull}
    </button>
  );
  return (
    <Card title={texts.title} actions={(source ?? savedFiles) && button}>
      <Failure failure={failure} />
      <p>{report ? texts.automatic(report.schedule ?? "", report.summary) : texts.manual}</p>
      {!report && (
        <Command
          line={wherryCommand(["deploy", "--name", app, "--saved-files", "--auto-update", "@daily"], namespace)}
        />
      )}
      {report && (source ?? savedFiles) && (
        <label class="choice">
          <input type="checkbox" checked={skipRehearsal} onChange={() => setSkipRehearsal(!skipRehearsal)} />
          {texts.skipRehearsal}
        </label>
      )}
      {report?.problems.map(({ id, severity, finding, command }) => (
        <Notice key={id} tone={severity === "high" ? "bad" : "warning"}>
          <p>{finding}</p>
          <Command line={command} />
        </Notice>
      ))}
      {savedFiles && <NewerTemplate {...savedFiles} />}
    </Card>
  );
}

function NewerTemplate({ request: { files }, editLink }: SavedFiles) {
  const name = templateFileOf(files)?.name;
  const { value } = usePolled<TemplateList>(name && templatePath(name), 600_000);
  const template = value?.items.find((one) => one.name === name);
  if (template?.files === undefined) return null;
  const { replacesFiles, notes } = movedToTemplate(files, template.files);
  if (!replacesFiles) return null;
  return (
    <Notice tone="info">
      <p>{texts.templateDiffers(template.name, notes)}</p>
      <a href={`${editLink}/template`}>{texts.previewTemplate}</a>
    </Notice>
  );
}
