import type { ComponentChildren } from "preact";
import { appliedReleases, type Release } from "../../../../apps/model/releases/release.ts";
import type { Source } from "../../../../apps/sources/definition/source.ts";
import { shortCommit, stateText } from "../../../../apps/sources/definition/source_text.ts";
import type { Commit } from "../../../../apps/sources/git/git.ts";
import { ageOf } from "../../../../lib/duration.ts";
import { linkTo } from "../../hooks.ts";
import { Badge, Notice } from "../../ui/index.ts";
import { LogText } from "../releases/log_text.tsx";
import { useReleases } from "../releases/use_releases.ts";
import { ServerText } from "../server_text.tsx";
import { strings } from "./strings.ts";

const tones = {
  Synced: "good",
  Syncing: "info",
  Building: "info",
  Progressing: "info",
  Drifted: "warning",
  Waiting: "warning",
  Degraded: "bad",
  RolledBack: "bad",
  Failed: "bad",
  Paused: "neutral",
} as const;

const failureTitles = new Map([
  ["Degraded", strings.degraded],
  ["RolledBack", strings.rolledBack],
  ["BuildFailed", strings.buildFailed],
  ["RehearsalFailed", strings.rehearsalFailed],
]);

export function StateBadge({ source }: { readonly source: Parameters<typeof stateText>[0] }) {
  return <Badge tone={tones[stateText(source)]}>{stateText(source)}</Badge>;
}

/**
 * Returns the app's current release if a rollback created it, and undefined otherwise. After a rollback, the running
 * commit must be read from this release, because the source's `status.applied` does not reflect the rollback.
 */
export function useCurrentRollback({ namespace, status }: Source): Release | undefined {
  const [current] = appliedReleases(useReleases(namespace)(status.deployment));
  return current?.restores === undefined ? undefined : current;
}

export function DeployedCommit({ source }: { readonly source: Source }) {
  const commit = (useCurrentRollback(source) ?? source.status.applied)?.commit;
  return commit ? <CommitLine commit={commit} /> : null;
}

/** One line with a Git source's name, state and deployed commit. */
export function SourceLine({ source }: { readonly source: Source }) {
  const { name, spec } = source;
  return (
    <p class="source-commit">
      <a href={linkTo("sources", name)}>{name}</a> <StateBadge source={source} /> <DeployedCommit source={source} />
      <small>{`${spec.url} ${spec.ref}`}</small>
    </p>
  );
}

interface StateNoticeProps {
  readonly source: Source;
  /** The approval control, shown while a commit waits for approval (default: a link to the source's page). */
  readonly children?: ComponentChildren;
}

export function StateNotice({ source: { name, pausedBy, state, status }, children }: StateNoticeProps) {
  const { applying, error, rollouts = [] } = status;
  if (pausedBy !== undefined) return <Notice tone="info">{strings.pausedBy(pausedBy)}</Notice>;
  const commitBeingBuilt = status.build?.state === "running" ? status.build.commit : undefined;
  const commitInProgress = commitBeingBuilt ?? applying;
  if (commitInProgress !== undefined)
    return (
      <Notice tone="info">
        {commitBeingBuilt ? strings.building : strings.applying} <CommitLine commit={commitInProgress} />
      </Notice>
    );
  if (state !== "Failed" || error === undefined)
    return rollouts[0] ? (
      <Notice tone="info">
        <div class="source-message">
          <ServerText text={rollouts.map((one) => `${one.object.name}: ${one.message}`).join("\n")} />
        </div>
      </Notice>
    ) : null;
  // `hazards` are risks, such as data loss, that a user must approve before the commit is deployed.
  const { commit, hazards, reason, message, logLines = [] } = error;
  const title = hazards ? strings.awaitingApproval : (failureTitles.get(reason) ?? strings.cannotDeploy);
  return (
    <Notice tone={hazards ? "warning" : "bad"}>
      <strong>
        {commit === undefined && reason !== "Degraded" ? strings.syncFailed : `${title} `}
        {commit && <CommitLine commit={commit} />}
      </strong>
      <div class="source-message">
        <ServerText text={hazards?.map((hazard) => hazard.message).join("\n") ?? message} />
      </div>
      {reason !== "BuildFailed" && logLines.length > 0 && (
        <LogText label={strings.lastLogLines} text={logLines.join("\n")} />
      )}
      {hazards && (children ?? <a href={linkTo("sources", name)}>{strings.approve}</a>)}
    </Notice>
  );
}

export function Commits({ source, nowMs }: { readonly source: Source; readonly nowMs: number }) {
  return (
    <ul class="deploy-changes">
      {source.status.history?.map(({ commit, at, isOk }) => (
        <li key={at} class="row">
          <Badge tone={isOk ? "good" : "bad"}>{isOk ? strings.applied : strings.applyFailed}</Badge>
          <span>
            <CommitLine commit={commit} />
          </span>
          <small>{strings.byAuthor(commit.author, ago(at, nowMs))}</small>
        </li>
      ))}
    </ul>
  );
}

export function CommitLine({ commit }: { readonly commit: Pick<Commit, "id" | "subject"> }) {
  return (
    <>
      <code title={commit.id}>{shortCommit(commit)}</code> {commit.subject}
    </>
  );
}

/**
 * Formats a timestamp as an age. A future timestamp counts as now, because the server's clock may be ahead of the
 * browser's.
 */
export function ago(time: string | undefined, nowMs: number): string {
  return time === undefined ? strings.never : strings.ago(ageOf(time, Math.max(nowMs, Date.parse(time))));
}
