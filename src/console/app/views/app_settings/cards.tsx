/** The cards of an app's settings, as the pages combine them. */
import type { ComponentChildren } from "preact";
import { Card } from "../../components.tsx";
import { settingsOfForm } from "../../model/deploy/settings_form.ts";
import { AccessCard } from "./access.tsx";
import { Fold } from "./controls.tsx";
import { DomainButtons, domainRows } from "./domains.tsx";
import type { EditorProps } from "./editor.ts";
import { type BuildProps, CommandsCard, DomainOptions, MoreSettings } from "./options.tsx";
import { Rows } from "./rows.tsx";
import { SchedulesCard } from "./schedules.tsx";
import { ServicesCard } from "./services.tsx";
import { DatabasesCard, VolumesCard } from "./storage.tsx";
import { strings } from "./strings.ts";

/** A Compose file defines these itself. They stay visible while they have a value, so that the user can clear them. */
function DockerfileCards({ editor }: EditorProps) {
  const { values, isDockerfileApp } = editor;
  return (
    <>
      {(isDockerfileApp || values.databases) && <DatabasesCard editor={editor} />}
      {(isDockerfileApp || values.volumes) && <VolumesCard editor={editor} />}
      {(isDockerfileApp || values.startCommand || values.releaseCommand) && <CommandsCard editor={editor} />}
    </>
  );
}

/** The Settings tab of an app. */
export const RunSettings = ({
  children,
  ...props
}: EditorProps & BuildProps & { readonly children: ComponentChildren }) => (
  <>
    <ServicesCard editor={props.editor} />
    <DockerfileCards editor={props.editor} />
    <SchedulesCard editor={props.editor} />
    {children}
    <MoreSettings {...props} />
  </>
);

interface AllSettingsProps extends EditorProps, BuildProps {
  /** The variable that gets a generated name unless the app has a domain. */
  readonly domainVariable?: string | undefined;
}

/** All settings, for the Deploy page and a Git source. What a first deploy seldom needs is folded away. */
export function AllSettings({ domainVariable, ...props }: AllSettingsProps) {
  const { editor } = props;
  const noDomains = domainVariable ? strings.domains.generated(domainVariable) : strings.domains.none;
  const { passwords, allowFrom, scale, updateOrder, memory, cpus, schedules } = settingsOfForm(editor.values);
  const changed = [
    (passwords ?? allowFrom) !== undefined && strings.access.title,
    (scale ?? updateOrder ?? memory ?? cpus) !== undefined && strings.services.title,
    schedules !== undefined && strings.schedules.title,
  ];
  return (
    <>
      <Card title={strings.domains.title} actions={<DomainButtons editor={editor} />}>
        <Rows rows={domainRows(editor)} editor={editor} empty={noDomains} />
      </Card>
      <DockerfileCards editor={editor} />
      <Fold title={strings.otherSettings} changed={changed} hasProblem={editor.problem !== undefined}>
        <AccessCard editor={editor} />
        <ServicesCard editor={editor} />
        <SchedulesCard editor={editor} />
        <DomainOptions editor={editor} />
        <MoreSettings {...props} />
      </Fold>
    </>
  );
}
