import { useEffect, useState } from "preact/hooks";
import type {
  ApplyEvent,
  ReleaseRequest,
  ReleaseRollbackRequest,
  RollbackPreview,
} from "../../../../apps/deploy/protocol/protocol.ts";
import { appCommand } from "../../../../health/diagnosis/command_text.ts";
import { Card, Failure } from "../../components.tsx";
import { Icon, Notice, PageHeader, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { Choice } from "../data/choice.tsx";
import { confirmationFieldsOf, previewRollback } from "../deploy/deploy_api.ts";
import { HazardCheckboxes } from "../deploy/hazards.tsx";
import { Progress } from "../deploy/progress.tsx";
import { Changes } from "../deploy/review.tsx";
import { startAndFollowRun } from "../deploy/run_stream.ts";
import { ServerText } from "../server_text.tsx";
import { ReleaseTitle } from "./releases.tsx";
import { strings } from "./strings.ts";
import { useReleases } from "./use_releases.ts";

const { rollback: texts } = strings;

/** The page #/rollback/NAMESPACE/TYPE/NAME/NUMBER, which previews a rollback and then runs it. */
export function RollbackPage({
  routeParams,
  routeParams: [namespace = "", type, name = "", numberText],
  nowMs,
}: ViewProps) {
  const id = { type: type === "manifests" ? type : "compose", namespace, name } as const;
  const number = Number(numberText);
  const releases = useReleases(namespace)(id);
  const release = releases.find((one) => one.number === number);
  return (
    <div class="deploy">
      <PageHeader title={strings.rollBackTo(number)} subtitle={texts.subtitle(name)} />
      {release && (
        <p class="card">
          <ReleaseTitle release={release} nowMs={nowMs} />
        </p>
      )}
      {releases.some(({ backupOf }) => backupOf === number) && (
        <p class="card">
          {texts.withDataNotice} <code>{appCommand("rollback", id, number, "--with-data")}</code>
        </p>
      )}
      <RollbackForm key={routeParams.join("/")} target={{ id, number }} nowMs={nowMs} />
    </div>
  );
}

function RollbackForm({ target, nowMs }: { readonly target: ReleaseRequest; readonly nowMs: number }) {
  const [request, setRequest] = useState<ReleaseRollbackRequest>(target);
  // `source` names the Git source that the rollback would pause, if there is one.
  const [{ preview, problem, source }, setResponse] = useState<RollbackPreview>({});
  const [events, setEvents] = useState<readonly ApplyEvent[]>();
  const { run, isBusy, failure } = useAction();
  const showPreview = (next: ReleaseRollbackRequest) =>
    void run(async () => {
      setRequest(next);
      setEvents(undefined);
      setResponse({});
      setResponse(await previewRollback(next));
    });
  useEffect(() => showPreview(target), []);
  if (events !== undefined && preview !== undefined)
    return (
      <Progress
        preview={preview}
        events={events}
        remainingChanges={undefined}
        isRunning={isBusy}
        nowMs={nowMs}
        onBack={() => showPreview(request)}
        wording={texts}
      />
    );
  const problems = problem === undefined ? (preview?.problems ?? []) : [problem];
  const rollBack = async (event: SubmitEvent) => {
    event.preventDefault();
    if (preview === undefined) return;
    const body = JSON.stringify({ ...request, ...confirmationFieldsOf(preview) });
    setEvents([]);
    scrollTo(0, 0);
    if (!(await run(() => startAndFollowRun("rollback", body, setEvents)))) setEvents(undefined);
  };
  return (
    <form onSubmit={rollBack}>
      <Notice tone="info">
        {texts.dataNotice} {source && texts.sourcePauseNotice(source)}
      </Notice>
      {problems.map((text) => (
        <Notice key={text} tone="bad">
          <ServerText text={text} />
        </Notice>
      ))}
      {preview && <HazardCheckboxes hazards={preview.hazards} />}
      {preview && <Changes preview={preview} wording={texts} />}
      <Card title={texts.options}>
        <fieldset class="rollback-options" disabled={isBusy}>
          {(["prune", "runJobs", "byTag"] as const).map((key) => (
            <Choice
              key={key}
              checked={request[key] === true}
              onChange={(value) => showPreview({ ...request, [key]: value })}
            >
              {texts.optionLabels[key]}
            </Choice>
          ))}
        </fieldset>
      </Card>
      <Failure failure={failure} />
      <div class="buttons">
        <button type="submit" class="primary" disabled={isBusy || preview === undefined || problems.length > 0}>
          <Icon name="history" />
          {isBusy ? texts.checking : strings.rollBack}
        </button>
        <button type="button" onClick={() => history.back()}>
          {texts.cancel}
        </button>
      </div>
    </form>
  );
}
