/**
 * Derives commit statuses from a Git source's state. Does no I/O. The descriptions contain no error details, because
 * they are visible to everyone with access to the repository.
 */
import { matchesAppliedCommit } from "../definition/commit_match.ts";
import type { CommitStatus, StatusReports } from "../definition/commit_status.ts";
import type { Failure } from "../definition/source.ts";
import type { StoredSource } from "../definition/stored_source.ts";

type SourceState = Pick<StoredSource, "status" | "pausedBy" | "revision">;
type Statuses = StatusReports["statuses"];
type StatusFields = Omit<CommitStatus, "commit">;

const maxStatuses = 10;

const pending = (description: string): StatusFields => ({ state: "pending", description });
const paused = pending("The source is paused");
const superseded: StatusFields = { state: "superseded", description: "Superseded by another commit" };

const failureTexts: Readonly<Record<string, string>> = {
  BuildFailed: "The build failed",
  RehearsalFailed: "The rehearsal failed, so the commit was not applied",
  Invalid: "The commit's files were rejected",
  Degraded: "The commit was applied, but it does not run",
  RolledBack: "The commit did not run, and was rolled back",
};

function statusOfFailure({ reason }: Failure): StatusFields {
  if (reason === "NeedsApproval") return pending("Waiting for approval");
  return { state: "failure", description: failureTexts[reason] ?? "The deployment failed" };
}

/** The status of the commit that was applied last. Undefined if another commit has begun to replace it. */
function appliedStatus({ status, pausedBy }: SourceState, previousStatuses: Statuses): CommitStatus | undefined {
  const { applied, error, trial, rollouts = [], isDriftUnknown } = status;
  // `applied.revision` is cleared when the next apply starts.
  if (applied === undefined || applied.revision === "") return undefined;
  const commit = applied.commit.id;
  if (applied.error !== undefined) return { commit, ...statusOfFailure(applied.error) };
  const previous = previousStatuses.find((one) => one.commit === commit);
  // Once a commit is reported as a success, a later outage such as a failed node does not change its status. The status
  // can still change in two cases:
  // - The commit is still in its `trial`, the period in which it can be rolled back automatically.
  // - One of the commit's Jobs has failed. A Job, such as a slow migration, counts as part of the deploy even if it
  //   finishes much later.
  const hasFailedJob = rollouts.some(({ object, isFinal }) => object.kind === "Job" && isFinal);
  if (previous?.state === "success" && trial === undefined && !hasFailedJob) return previous;
  if (error?.commit?.id === commit) return { commit, ...statusOfFailure(error) };
  if (trial?.failure !== undefined || rollouts.some(({ isFailing }) => isFailing))
    return { commit, ...statusOfFailure({ reason: "Degraded", message: "" }) };
  if (pausedBy !== undefined) return { commit, ...paused };
  // Keep the previous status if the error is not about a specific commit. Such an error may have occurred before the
  // workloads were checked, so their state is unknown.
  if (error !== undefined && error.commit === undefined) return previous ?? { commit, ...pending("Deploying") };
  if (!matchesAppliedCommit(status)) {
    if (previous?.state === "failure") return previous;
    return {
      commit,
      ...pending(isDriftUnknown ? "The app cannot be checked" : "The app is stopped or changed in the cluster"),
    };
  }
  if (trial !== undefined || rollouts.length > 0) return { commit, ...pending("Deploying") };
  if (status.warnings !== undefined)
    return { commit, state: "failure", description: "Deployed, but the site responds with errors" };
  return { commit, state: "success", description: "Deployed and running" };
}

/** Returns up to two statuses: that of the applied commit, followed by that of a newer commit if there is one. */
export function currentStatuses(source: SourceState, previousStatuses: Statuses): CommitStatus[] {
  const { applying, build, error, unfinished } = source.status;
  const applied = appliedStatus(source, previousStatuses);
  const inProgress = source.pausedBy === undefined ? pending("Deploying") : paused;
  let newest: CommitStatus | undefined;
  if (applying !== undefined) newest = { commit: applying.id, ...inProgress };
  else if (build?.state === "running" || (build?.retryAt !== undefined && error?.reason === "BuildFailed"))
    newest = { commit: build.commit.id, ...(source.pausedBy === undefined ? pending("Building") : paused) };
  else if (error?.commit !== undefined && error.commit.id !== applied?.commit)
    newest = { commit: error.commit.id, ...statusOfFailure(error) };
  else if (unfinished !== undefined) newest = { commit: unfinished.commitId, ...inProgress };
  return [applied?.commit === newest?.commit ? undefined : applied, newest].filter((one) => one !== undefined);
}

/** Copies the GitLab pipeline ID from the commit's previous status to its new status. */
export const withPreviousPipelineId = (status: CommitStatus, previousStatuses: Statuses): CommitStatus => ({
  ...status,
  pipelineId: previousStatuses.find(({ commit }) => commit === status.commit)?.pipelineId,
});

/**
 * Returns the updated list of commit statuses. Changed statuses move to the end, and have no `sentAt` until they are
 * sent.
 */
export function planStatuses(source: SourceState, previousStatuses: Statuses): Statuses {
  const current = currentStatuses(source, previousStatuses);
  const isCurrent = ({ commit }: CommitStatus) => current.some((one) => one.commit === commit);
  const { error, revision, applying } = source.status;
  // Mark a pending commit as superseded only after a successful poll. Until then, it may still be the newest commit.
  const isPolled = source.pausedBy === undefined && (revision === source.revision || applying !== undefined);
  const isNewestKnown = isPolled && (error === undefined || error.commit !== undefined);
  const abandoned = previousStatuses.filter((one) => isNewestKnown && one.state === "pending" && !isCurrent(one));
  const changed = [...abandoned.map(({ commit }) => ({ commit, ...superseded })), ...current].filter(
    ({ commit, description }) =>
      !previousStatuses.some((one) => one.commit === commit && one.description === description),
  );
  const all = [
    ...previousStatuses.filter(({ commit }) => !changed.some((one) => one.commit === commit)),
    ...changed.map((status) => withPreviousPipelineId(status, previousStatuses)),
  ];
  return all.filter((one, index) => isCurrent(one) || index >= all.length - maxStatuses);
}
