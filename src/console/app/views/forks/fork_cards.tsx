/** The parts of an app's page that are about its drills, forks and previews. */
import { useState } from "preact/hooks";
import type { Source } from "../../../../apps/sources/definition/source.ts";
import { wherryCommand } from "../../../../health/diagnosis/command_text.ts";
import { ageOf, humanDuration } from "../../../../lib/duration.ts";
import { urlOfHost } from "../../../../wherry_api/networking/apps_domain.ts";
import {
  type Drill,
  type DrillRequest,
  drillsOf,
  drillsPath,
  summarizeDrills,
} from "../../../../wherry_api/storage/drills.ts";
import { forkOf } from "../../../../wherry_api/storage/fork.ts";
import { fetchApi } from "../../api.ts";
import { Card, Command, Failure } from "../../components.tsx";
import { useNamespaces } from "../../fork_badge.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { Badge, useAction } from "../../ui/index.ts";
import { AddressLink } from "../apps.tsx";
import { sourcePath } from "../sources/source_api.ts";
import { deleteFork, expiryText, useNamespace } from "./fork_banner.tsx";
import { strings } from "./strings.ts";

const { drills: texts } = strings;
const tones = {
  passed: "good",
  failed: "bad",
  "not-proven": "warning",
  "needs-outside": "warning",
  skipped: "warning",
} as const;

export interface AppProps {
  readonly namespace: string;
  /** Undefined if the project is not one deployed app. Its namespace then stands for it. */
  readonly app: string | undefined;
  readonly nowMs: number;
}

const ageText = ({ at }: Drill, nowMs: number) => ageOf(at, Math.max(nowMs, Date.parse(at)));

function useForksOf({ namespace, app }: AppProps) {
  return useNamespaces().items.flatMap((object) => {
    const fork = forkOf(object);
    return fork?.origin === namespace && (fork.app ?? app) === (app ?? fork.app) ? { object, fork } : [];
  });
}

const restoredText = (passed: Drill | undefined, nowMs: number) =>
  passed ? texts.lastRestored(ageText(passed, nowMs)) : texts.neverPassed;

function DrillResult({ drill, nowMs }: { readonly drill: Drill; readonly nowMs: number }) {
  return (
    <>
      <Badge tone={tones[drill.result]}>{texts.results[drill.result]}</Badge> {ageText(drill, nowMs)} ago,{" "}
      {texts.took(humanDuration(drill.durationMs))}
      {drill.usesLiveObjects && <div class="quiet">{texts.withLiveObjects}</div>}
      {drill.reason && <div class="quiet">{drill.reason}</div>}
    </>
  );
}

export function DrillsCard({ canRun, ...props }: AppProps & { readonly canRun: boolean }) {
  const { namespace, app, nowMs } = props;
  const object = useNamespace(namespace);
  const drills = (object ? drillsOf(object) : []).filter((drill) => (drill.app ?? app) === (app ?? drill.app));
  const { run, isBusy, failure } = useAction();
  // The drill that was the newest when the user asked for another. The fork appears only a moment later.
  const [askedAfter, setAskedAfter] = useState<string>();
  const newest = drills[0]?.at ?? "";
  const hasFork = useForksOf(props).some(
    ({ fork, object }) => fork.purpose === "drill" && !object.metadata.deletionTimestamp,
  );
  const isRunning = hasFork || askedAfter === newest;
  const start = async () => {
    const request: DrillRequest = { name: app ?? namespace, namespace, isDetached: true };
    await fetchApi(drillsPath, { method: "POST", body: JSON.stringify(request) });
    setAskedAfter(newest);
  };
  const button = (
    <button type="button" disabled={isBusy || isRunning} onClick={() => run(start)}>
      {texts.run}
    </button>
  );
  const passed = drills.find(({ result }) => result === "passed");
  return (
    <Card title={texts.title} actions={canRun && button}>
      <p>
        {drills.length === 0 ? texts.never : restoredText(passed, nowMs)} {isRunning && <b>{texts.running}</b>}
      </p>
      <Failure failure={failure} />
      <ul class="entries">
        {drills.map((drill) => (
          <li key={drill.at}>
            <span>
              <DrillResult drill={drill} nowMs={nowMs} />
            </span>
          </li>
        ))}
      </ul>
    </Card>
  );
}

/** The last drill of every app, for the page of the backups. */
export function AllDrillsCard({ nowMs }: { readonly nowMs: number }) {
  const summaries = summarizeDrills(useNamespaces().items.flatMap(drillsOf));
  if (summaries.length === 0) return null;
  return (
    <Card title={texts.title}>
      <ul class="entries">
        {summaries.map(({ title, last, lastPassed }) => (
          <li key={title}>
            <span>
              <b>{title}</b> <small>{restoredText(lastPassed, nowMs)}</small>
            </span>
            <span>
              <DrillResult drill={last} nowMs={nowMs} />
            </span>
          </li>
        ))}
      </ul>
    </Card>
  );
}

interface ForkCardsProps extends AppProps {
  /** The app's Git source, without which it cannot have previews. */
  readonly source: Source | undefined;
  readonly forkLink: string;
}

export function ForkCards({ source, forkLink, ...props }: ForkCardsProps) {
  const { run, isBusy, failure } = useAction();
  const all = useForksOf(props);
  const [forks, previews] = ["fork", "preview"].map((purpose) => all.filter(({ fork }) => fork.purpose === purpose));
  // The list of sources lacks the states of their previews.
  const summary = usePolled<Source>(source?.previews && sourcePath(source.name), 5000).value?.previews;
  const states = summary?.items;
  const list = (entries: typeof all = []) => (
    <ul class="entries">
      {entries.map(({ object, object: { metadata }, fork }) => (
        <li key={metadata.uid}>
          <span>
            <a href={linkTo("project", metadata.name)}>{fork.preview?.branch ?? metadata.name}</a>
            {fork.hosts?.map((text) => (
              <AddressLink
                key={text}
                address={{
                  text,
                  url: urlOfHost(text, fork.preview && !summary?.login ? undefined : (fork.tls ?? "internal")),
                }}
              />
            ))}
            {fork.preview && <div>{states?.find(({ name }) => name === metadata.name)?.state}</div>}
            <small>{metadata.deletionTimestamp ? strings.deleting : expiryText(fork, props.nowMs)}</small>
          </span>
          <button
            type="button"
            class="danger"
            disabled={isBusy || metadata.deletionTimestamp !== undefined}
            onClick={() => run(() => deleteFork(object, fork))}
          >
            {strings.delete}
          </button>
        </li>
      ))}
    </ul>
  );
  const flags = ["--previews", "feature/*", "--preview-domain", "auto"];
  return (
    <>
      <Card
        title={strings.forks}
        actions={
          <a class="button" href={forkLink}>
            {strings.fork}
          </a>
        }
      >
        {forks?.[0] ? list(forks) : <p class="quiet">{strings.form.subtitle}</p>}
      </Card>
      {previews?.[0] && (
        <Card title={strings.previews}>
          {list(previews)}
          {summary?.login && (
            <>
              <p>{strings.previewLogin(summary.login.user)}</p>
              <Command line={summary.login.password} />
            </>
          )}
        </Card>
      )}
      {!previews?.[0] && source && (
        <Card title={strings.previews}>
          <p>{strings.noPreviews}</p>
          <Command line={wherryCommand(["source", "set", source.name, ...flags])} />
        </Card>
      )}
      <Failure failure={failure} />
    </>
  );
}
