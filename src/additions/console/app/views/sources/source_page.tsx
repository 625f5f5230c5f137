import { useEffect, useRef } from "preact/hooks";
import type { Source } from "../../../../sources/source.ts";
import { objectText } from "../../../../sources/source_text.ts";
import { whoAmI } from "../../api.ts";
import { AppStatus, Card, Command, Failure } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { originOf } from "../../model/origins.ts";
import { projectsOf } from "../../model/projects.ts";
import { changeOf, formOf } from "../../model/source_form.ts";
import { confirmAction, Field, Icon, PageHeader, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { linkToApp } from "../apps.tsx";
import { Choice } from "../data/choice.tsx";
import { confirmHazards } from "../deploy/hazards.tsx";
import { requestSource, saveSource, sourcePath } from "./source_api.ts";
import { SourceFields, useSourceForm } from "./source_fields.tsx";
import { ago, CommitLine, Commits, StateBadge, StateNotice } from "./source_parts.tsx";
import { strings } from "./strings.ts";

/** The page of one Git source, at #/sources/NAME. The suffix /edit opens its settings. */
export function SourcePage({ rest: [name = "", step], cluster, nowMs }: ViewProps) {
  const { value: source, failure, refresh } = usePolled<Source>(sourcePath(name), 1500);
  const action = useAction();
  const back = { title: strings.title, href: linkTo("sources") };
  if (source === undefined)
    return (
      <>
        <PageHeader title={name} back={back} />
        {failure === undefined ? <p class="loading">{strings.loading}</p> : <Failure failure={failure} />}
      </>
    );
  const post = (verb: string) => action.run(() => requestSource("POST", [name, verb])).then(refresh);
  const sync = async () => {
    const question = { title: strings.syncTitle, text: strings.syncText, verb: strings.sync };
    if (source.status.drift.length === 0 || (await confirmAction(question))) await post("sync");
  };
  const remove = async () => {
    const question = { title: strings.removeTitle(name), text: strings.removeText, verb: strings.remove };
    if ((await confirmAction(question)) && (await action.run(() => requestSource("DELETE", [name]))))
      location.hash = back.href;
  };
  const { commit, hazards } = source.status.error ?? {};
  const approve = async () => {
    const takeOverFields = hazards && (await confirmHazards(hazards)) && (await confirmTakeOver(source));
    if (takeOverFields)
      await requestSource("POST", [name, "approve"], {
        commit: commit?.id,
        hazards: hazards.map(({ id }) => id),
        ...takeOverFields,
      });
    refresh();
  };
  const apps = cluster.apps.filter((app) => originOf({ sources: [source], records: [] }, app).source);
  const isPaused = source.state === "Paused";
  return (
    <>
      <PageHeader
        back={back}
        title={
          <>
            {name} <StateBadge source={source} />
          </>
        }
      >
        <button type="button" class="primary" disabled={action.isBusy || isPaused} onClick={sync}>
          <Icon name="restart" /> {strings.sync}
        </button>
        <button type="button" disabled={action.isBusy} onClick={() => post(isPaused ? "resume" : "pause")}>
          <Icon name={isPaused ? "play" : "pause"} /> {isPaused ? strings.resume : strings.pause}
        </button>
        <button type="button" disabled={action.isBusy} onClick={remove}>
          <Icon name="trash" /> {strings.remove}
        </button>
      </PageHeader>
      <Failure failure={action.failure ?? failure} />
      <StateNotice source={source}>
        <button type="button" disabled={action.isBusy} onClick={() => action.run(approve)}>
          {strings.approve}
        </button>
      </StateNotice>
      <Summary source={source} nowMs={nowMs} />
      {apps.length > 0 && (
        <Card title={strings.apps}>
          {projectsOf(apps).map((project) => (
            <p key={project.key} class="buttons">
              <a class="button" href={linkTo("project", project.namespace, project.name)}>
                {strings.project(project.name)}
              </a>
              {project.apps.map((app) => (
                <span key={app.uid}>
                  <a href={linkToApp(app)}>{app.name}</a> <AppStatus app={app} />
                </span>
              ))}
            </p>
          ))}
        </Card>
      )}
      <Differences source={source} />
      {source.status.history?.[0] && (
        <Card title={strings.history}>
          <Commits source={source} nowMs={nowMs} />
        </Card>
      )}
      <Settings source={source} isOpen={step === "edit"} onSaved={refresh} />
    </>
  );
}

function Summary({ source, nowMs }: { readonly source: Source; readonly nowMs: number }) {
  const { spec, status } = source;
  const { applied } = status;
  const rows = [
    [strings.repository, spec.url],
    [strings.form.ref, spec.ref || strings.form.refPlaceholder],
    [strings.form.path, spec.path || strings.form.pathPlaceholder],
    [strings.columns.namespace, source.namespace],
    [strings.runsAs, source.user],
    [strings.applied, ago(applied?.at, nowMs)],
    [strings.columns.checked, ago(source.checkedAt, nowMs)],
  ];
  return (
    <Card title={strings.deployed}>
      {applied === undefined ? (
        <p>{strings.nothingApplied}</p>
      ) : (
        <p class="source-commit">
          <CommitLine commit={applied.commit} />
          <small>{strings.byAuthor(applied.commit.author, ago(applied.commit.time, nowMs))}</small>
        </p>
      )}
      <dl class="source-summary">
        {rows.map(([title, text]) => (
          <div key={title}>
            <dt>{title}</dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
      <Command line={`wherry source show ${source.name}`} />
    </Card>
  );
}

function Differences({ source: { status, namespace, state } }: { readonly source: Source }) {
  const { drift, removed, notes } = status;
  return (
    <>
      {(drift.length > 0 || state === "Synced") && (
        <Card title={strings.drift}>
          <p>{drift.length === 0 ? strings.noDrift : strings.driftText}</p>
          {drift.length > 0 && (
            <ul class="source-list">
              {drift.map(({ object, isMissing, fields, override }) => (
                <li key={`${objectText(object, namespace)} ${fields}`}>
                  <strong>{objectText(object, namespace)}</strong>{" "}
                  <span class="mono">{isMissing ? strings.missing : fields.join(", ")}</span>
                  {override && (
                    <p>
                      {strings.override(override.message)} <Command line={override.command} />
                    </p>
                  )}
                </li>
              ))}
            </ul>
          )}
        </Card>
      )}
      {removed.length > 0 && (
        <Card title={strings.removed}>
          <p>{strings.removedText}</p>
          <TextList items={removed.map((object) => objectText(object, namespace))} />
        </Card>
      )}
      {notes.length > 0 && (
        <Card title={strings.notes}>
          <TextList items={notes} />
        </Card>
      )}
    </>
  );
}

function TextList({ items }: { readonly items: readonly string[] }) {
  return (
    <ul class="source-list">
      {items.map((item) => (
        <li key={item}>{item}</li>
      ))}
    </ul>
  );
}

/**
 * A source deploys with the permissions of one user. If that is not the current user, asks whether to switch it to the
 * current user. Returns the request's `takeOver` field, or undefined if the user declines.
 */
async function confirmTakeOver({ user }: Source): Promise<{ readonly takeOver: boolean } | undefined> {
  const takeOver = (await whoAmI()) !== user;
  const question = { title: strings.takeOverTitle, text: strings.takeOverText(user), verb: strings.takeOver };
  return !takeOver || (await confirmAction(question)) ? { takeOver } : undefined;
}

interface SettingsProps {
  readonly source: Source;
  readonly isOpen: boolean;
  readonly onSaved: () => void;
}

function Settings({ source, isOpen, onSaved }: SettingsProps) {
  const savedValues = formOf(source);
  const form = useSourceForm(savedValues);
  const { values } = form;
  const { run, isBusy, failure } = useAction();
  const details = useRef<HTMLDetailsElement>(null);
  useEffect(() => {
    if (!isOpen) return;
    details.current?.setAttribute("open", "");
    details.current?.scrollIntoView();
  }, [isOpen]);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void run(async () => {
      const change = changeOf(values, savedValues);
      const takeOverFields = await confirmTakeOver(source);
      if (takeOverFields && (await saveSource("PATCH", [source.name], { ...change, ...takeOverFields }))) form.reset();
      onSaved();
    });
  };
  return (
    <Card title={strings.settings}>
      <details ref={details}>
        <summary>{strings.editSettings}</summary>
        <form class="source-form" onSubmit={submit}>
          <Field label={strings.form.url}>
            <input {...form.input("url")} required />
          </Field>
          {values.url.trim() !== savedValues.url && source.credentials.length > 0 && (
            <Choice checked={values.keepCredentials} set={(keepCredentials) => form.set({ keepCredentials })}>
              {strings.keepCredentials}
            </Choice>
          )}
          <SourceFields form={form} source={source} />
          <Failure failure={failure} />
          <div class="buttons">
            <button type="submit" class="primary" disabled={isBusy}>
              {isBusy ? strings.form.checking : strings.save}
            </button>
          </div>
        </form>
      </details>
    </Card>
  );
}
