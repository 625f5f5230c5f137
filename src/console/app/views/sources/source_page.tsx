import type { Source } from "../../../../sources/source.ts";
import { objectText } from "../../../../sources/source_text.ts";
import { whoAmI } from "../../api.ts";
import { Card, Command, Failure } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { changeOf, formOf } from "../../model/source_form.ts";
import { confirmAction, Icon, Notice, PageHeader, useAction } from "../../ui/index.ts";
import { requestSource, sourcePath } from "./source_api.ts";
import { SourceFields, useSourceForm } from "./source_fields.tsx";
import { ago, CommitLine, StateBadge } from "./source_parts.tsx";
import { strings } from "./strings.ts";

export function SourcePage({ name, nowMs }: { readonly name: string; readonly nowMs: number }) {
  const { value: source, failure, again } = usePolled<Source>(sourcePath(name), 1500);
  const action = useAction();
  const back = { title: strings.title, href: linkTo("sources") };
  if (source === undefined)
    return (
      <>
        <PageHeader title={name} back={back} />
        {failure === undefined ? <p class="loading">{strings.loading}</p> : <Failure failure={failure} />}
      </>
    );
  const post = (verb: string) => action.run(() => requestSource("POST", [name, verb])).then(again);
  const sync = async () => {
    const question = { title: strings.syncTitle, text: strings.syncText, verb: strings.sync };
    if (source.status.drift.length === 0 || (await confirmAction(question))) await post("sync");
  };
  const remove = async () => {
    const question = { title: strings.removeTitle(name), text: strings.removeText, verb: strings.remove };
    if ((await confirmAction(question)) && (await action.run(() => requestSource("DELETE", [name]))))
      location.hash = back.href;
  };
  const isPaused = source.state === "Paused";
  return (
    <>
      <PageHeader
        back={back}
        title={
          <>
            {name} <StateBadge state={source.state} />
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
      <StateNotice source={source} />
      <Summary source={source} nowMs={nowMs} />
      <Differences source={source} />
      <Settings source={source} saved={again} />
    </>
  );
}

function StateNotice({ source: { pausedBy, state, status } }: { readonly source: Source }) {
  const { applying, error } = status;
  if (pausedBy !== undefined) return <Notice tone="info">{strings.pausedBy(pausedBy)}</Notice>;
  if (applying !== undefined)
    return (
      <Notice tone="info">
        {strings.applying} <CommitLine commit={applying} />
      </Notice>
    );
  if (state !== "Failed" || error === undefined) return null;
  return (
    <Notice tone="bad">
      <strong>
        {error.commit === undefined ? strings.failed : `${strings.rejected} `}
        {error.commit && <CommitLine commit={error.commit} />}
      </strong>
      <div class="source-message">{error.message}</div>
    </Notice>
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
              {drift.map(({ object, isMissing, fields }) => (
                <li key={objectText(object, namespace)}>
                  <strong>{objectText(object, namespace)}</strong>{" "}
                  <span class="mono">{isMissing ? strings.missing : fields.join(", ")}</span>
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

function Settings({ source, saved }: { readonly source: Source; readonly saved: () => void }) {
  const form = useSourceForm(formOf(source));
  const { run, isBusy, failure } = useAction();
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void run(async () => {
      const change = changeOf(form.values);
      const question = {
        title: strings.takeOverTitle,
        text: strings.takeOverText(source.user),
        verb: strings.takeOver,
      };
      const takeOver = (await whoAmI()) !== source.user;
      if (takeOver && !(await confirmAction(question))) return;
      form.set(formOf(await requestSource("PATCH", [source.name], { ...change, takeOver })));
      saved();
    });
  };
  return (
    <Card title={strings.settings}>
      <details>
        <summary>{strings.editSettings}</summary>
        <form class="source-form" onSubmit={submit}>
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
