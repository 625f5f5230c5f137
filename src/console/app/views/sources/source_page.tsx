import { useEffect, useRef } from "preact/hooks";
import type { Source } from "../../../../apps/sources/definition/source.ts";
import { objectText } from "../../../../apps/sources/definition/source_text.ts";
import { projectOf } from "../../../../health/diagnosis/project_of.ts";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import { AppStatus, Card, Command, Failure } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import type { App } from "../../model/apps.ts";
import type { SettingsForm as SettingValues } from "../../model/deploy/settings_form.ts";
import { originOf } from "../../model/origins.ts";
import { linkToProject, projectsOf } from "../../model/projects.ts";
import { changedFieldsOf, sourceFormValuesOf } from "../../model/source_form.ts";
import { confirmAction, Field, Icon, PageHeader, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { refusalOf, servicesOf } from "../app_settings/editor.ts";
import { AddressLink, linkToApp } from "../apps.tsx";
import { Choice } from "../data/choice.tsx";
import { confirmHazards } from "../deploy/hazards.tsx";
import { usePermissions } from "../project/use_project.ts";
import { Releases, ReleaseTitle } from "../releases/releases.tsx";
import { useReleases } from "../releases/use_releases.ts";
import { BuildCard, DeployLogCard } from "./build_log.tsx";
import { confirmTakeOver, previewSourceChange, saveSource, sendSourceRequest, sourcePath } from "./source_api.ts";
import { SourceFields, useSourceForm } from "./source_fields.tsx";
import { ago, CommitLine, Commits, StateBadge, StateNotice, useCurrentRollback } from "./source_parts.tsx";
import { strings } from "./strings.ts";
import { CommitStatusCard, WebhookCard } from "./webhook.tsx";

/**
 * The page of one Git source (a repository that the cluster deploys from), at #/sources/NAME. The suffix /edit opens
 * its settings, and /domains and /variables lead to those tabs of its app.
 */
export function SourcePage({ routeParams: [name = "", subpage], cluster, nowMs }: ViewProps) {
  const { value: source, failure, refresh } = usePolled<Source>(sourcePath(name), 1500);
  const action = useAction();
  const may = usePermissions(source?.namespace) ?? {};
  const back = { title: strings.title, href: linkTo("sources") };
  const [app] = source ? appsOfSource(source, cluster.apps) : [];
  const appTab = app && (subpage === "domains" || subpage === "variables") && `${linkToProject(app)}/${subpage}`;
  useEffect(() => void (appTab && location.replace(appTab)), [appTab]);
  if (source === undefined)
    return (
      <>
        <PageHeader title={name} back={back} />
        {failure === undefined ? <p class="loading">{strings.loading}</p> : <Failure failure={failure} />}
      </>
    );
  const post = (verb: string) => action.run(() => sendSourceRequest("POST", [name, verb])).then(refresh);
  const sync = async (verb: "sync" | "rebuild") => {
    const question = { title: strings.syncTitle, text: strings.syncText, confirmLabel: strings[verb] };
    if (source.status.drift.length === 0 || (await confirmAction(question))) await post(verb);
  };
  const remove = async () => {
    const question = { title: strings.removeTitle(name), text: strings.removeText, confirmLabel: strings.remove };
    if ((await confirmAction(question)) && (await action.run(() => sendSourceRequest("DELETE", [name]))))
      location.hash = back.href;
  };
  // Hazards are risks, such as data loss, that a user must approve before the commit is deployed.
  const { commit, hazards } = source.status.error ?? {};
  const approve = async () => {
    const takeOverFields = hazards && (await confirmHazards(hazards)) && (await confirmTakeOver(source));
    if (takeOverFields)
      await sendSourceRequest("POST", [name, "approve"], {
        commit: commit?.id,
        hazards: hazards.map(({ id }) => id),
        ...takeOverFields,
      });
    refresh();
  };
  const { build } = source.status;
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
        {may.sync && (
          <>
            <button type="button" class="primary" disabled={action.isBusy || isPaused} onClick={() => sync("sync")}>
              <Icon name="restart" /> {strings.sync}
            </button>
            {build && (
              <button type="button" disabled={action.isBusy || isPaused} onClick={() => sync("rebuild")}>
                {strings.rebuild}
              </button>
            )}
            <button type="button" disabled={action.isBusy} onClick={() => post(isPaused ? "resume" : "pause")}>
              <Icon name={isPaused ? "play" : "pause"} /> {isPaused ? strings.resume : strings.pause}
            </button>
          </>
        )}
        {may.changeSource && (
          <button type="button" disabled={action.isBusy} onClick={remove}>
            <Icon name="trash" /> {strings.remove}
          </button>
        )}
      </PageHeader>
      <Failure failure={action.failure ?? failure} />
      <StateNotice source={source}>
        {may.changeSource === true && (
          <button type="button" disabled={action.isBusy} onClick={() => action.run(approve)}>
            {strings.approve}
          </button>
        )}
      </StateNotice>
      <SourceApps source={source} cluster={cluster} />
      {build && <BuildCard key={build.id} source={name} build={build} nowMs={nowMs} />}
      {!build && may.readSecrets && <DeployLogCard key={`log/${name}`} source={name} />}
      <Summary source={source} nowMs={nowMs} />
      <History source={source} nowMs={nowMs} />
      <Differences source={source} />
      {may.changeSource && (
        <>
          <WebhookCard key={name} source={source} nowMs={nowMs} onChanged={refresh} />
          <CommitStatusCard source={source} nowMs={nowMs} onChanged={refresh} />
          <Settings
            source={source}
            apps={appsOfSource(source, cluster.apps)}
            isOpen={subpage !== undefined}
            onSaved={refresh}
          />
        </>
      )}
    </>
  );
}

function appsOfSource(source: Source, apps: readonly App[]): App[] {
  // Also match apps by project, because the source's status does not list its objects until the first apply ends.
  const isInProject = (app: App) =>
    app.namespace === source.namespace && projectOf(app).origin === "compose" && projectOf(app).name === source.project;
  return apps.filter((app) => isInProject(app) || originOf({ sources: [source], records: [] }, app).source);
}

/** The source's apps, each with the state of its rollout and its public addresses. */
function SourceApps({ source, cluster }: { readonly source: Source } & Pick<ViewProps, "cluster">) {
  const apps = appsOfSource(source, cluster.apps);
  if (apps.length === 0) return null;
  const projectLinks = projectsOf(apps).map(({ key, namespace, name }) => (
    <a key={key} href={linkTo("project", namespace, name)}>
      {strings.project(name)}
    </a>
  ));
  return (
    <Card title={strings.apps} actions={projectLinks}>
      <ul class="deploy-changes">
        {apps.map((app) => (
          <li key={app.uid} class="row">
            <AppStatus app={app} />
            <a href={linkToApp(app)}>{app.name}</a>
            {app.addresses.map(
              (address) => !address.isInternal && <AddressLink key={address.text} address={address} />,
            )}
          </li>
        ))}
      </ul>
    </Card>
  );
}

/** Lists the source's releases. Falls back to the applied commits if no releases are visible to the user. */
function History({ source, nowMs }: { readonly source: Source; readonly nowMs: number }) {
  const { deployment, history } = source.status;
  const releases = useReleases(source.namespace)(deployment);
  if (deployment && releases.length > 0) return <Releases id={deployment} nowMs={nowMs} />;
  if (!history?.[0]) return null;
  return (
    <Card title={strings.history}>
      <Commits source={source} nowMs={nowMs} />
    </Card>
  );
}

function Summary({ source, nowMs }: { readonly source: Source; readonly nowMs: number }) {
  const { spec, status } = source;
  const { applied } = status;
  const rollback = useCurrentRollback(source);
  const rows = [
    [strings.repository, spec.url],
    [strings.form.ref, spec.ref || strings.form.refPlaceholder],
    [strings.form.path, spec.path || strings.form.pathPlaceholder],
    ...(source.namespace === source.project ? [] : [[strings.form.namespace, source.namespace]]),
    [strings.runsAs, source.user],
    [strings.applied, ago((rollback ?? applied)?.at, nowMs)],
    [strings.columns.checked, ago(source.checkedAt, nowMs)],
  ];
  return (
    <Card title={strings.deployedCommit}>
      {rollback && <ReleaseTitle release={rollback} nowMs={nowMs} />}
      {!rollback && !applied && <p>{strings.nothingApplied}</p>}
      {!rollback && applied && (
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
                      {strings.overrideWarning(override.message)} <Command line={override.command} />
                    </p>
                  )}
                </li>
              ))}
            </ul>
          )}
        </Card>
      )}
      {removed.length > 0 && (
        <Card title={strings.removedFromGit}>
          <p>{strings.removedFromGitText}</p>
          <TextList items={removed.map((object) => objectText(object, namespace))} />
        </Card>
      )}
      {notes.length > 0 && (
        <Card title={strings.notes}>
          <TextList items={notes.map(forConsole)} />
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

interface SettingsProps {
  readonly source: Source;
  readonly apps: readonly App[];
  readonly onSaved: () => void;
}

function Settings({ isOpen, ...props }: SettingsProps & { readonly isOpen: boolean }) {
  const details = useRef<HTMLDetailsElement>(null);
  useEffect(() => {
    if (!isOpen) return;
    details.current?.setAttribute("open", "");
    details.current?.scrollIntoView();
  }, [isOpen]);
  return (
    <Card title={strings.settings}>
      <details ref={details}>
        <summary>{strings.editSettings}</summary>
        <SettingsForm {...props} />
      </details>
    </Card>
  );
}

function SettingsForm({ source, apps, onSaved }: SettingsProps) {
  const savedValues = sourceFormValuesOf(source);
  const form = useSourceForm(savedValues);
  const { values } = form;
  const { run, isBusy, failure } = useAction();
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    void run(async () => {
      const takeOverFields = await confirmTakeOver(source);
      if (!takeOverFields) return;
      const requestWith = (settings: SettingValues) => ({
        ...changedFieldsOf({ ...values, ...settings }, savedValues),
        ...takeOverFields,
      });
      const saved = await saveSource("PATCH", [source.name], requestWith({})).catch(async (error: unknown) => {
        const edit = { before: savedValues, after: values, isDockerfileApp: source.isDockerfileApp === true };
        const preview = (settings: SettingValues) =>
          previewSourceChange(source.name, requestWith(settings)).then(() => undefined);
        throw new Error(await form.locate(edit, refusalOf(error), preview));
      });
      if (!saved) return;
      form.reset();
      onSaved();
    });
  };
  return (
    <form class="source-form" onSubmit={submit}>
      <Field label={strings.form.url}>
        <input {...form.inputProps("url")} required />
      </Field>
      {values.url.trim() !== savedValues.url && source.credentials.length > 0 && (
        <Choice checked={values.keepCredentials} onChange={(keepCredentials) => form.set({ keepCredentials })}>
          {strings.keepCredentials}
        </Choice>
      )}
      <SourceFields form={form} source={source} services={servicesOf(apps)} />
      <Failure failure={failure} />
      <div class="buttons">
        <button type="submit" class="primary" disabled={isBusy}>
          {isBusy ? strings.form.checking : strings.save}
        </button>
      </div>
    </form>
  );
}
