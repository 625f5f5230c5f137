/**
 * Reports problems with Git sources (repositories that the cluster deploys from) in two forms:
 * - Findings, for `wherry doctor`, `wherry status`, alerts and the console.
 * - Causes, for `wherry why`.
 */
import type { Cause } from "../diagnosis.ts";
import type { Finding } from "../finding.ts";
import type { Subject } from "../observation.ts";
import type { SourceObject, SourceView } from "../source_view.ts";

/**
 * Returns the findings for all sources. `hasGit` is whether git is installed on this server, or undefined if the check
 * does not run on a server.
 */
export function sourceFindings(sources: readonly SourceView[], hasGit?: boolean): Finding[] {
  const missingGit: Finding = {
    id: "GitMissing",
    severity: "medium",
    finding: "git is not installed on this server, but the cluster has Git sources",
    risk: "no commit is deployed while this server is the leader",
    command: "apt-get install -y git",
    autoFixable: false,
  };
  const findings = sources.flatMap((source) =>
    problemsOf(source, () => true).map((problem) => ({ ...problem, about: source.name, autoFixable: false })),
  );
  return [
    ...(hasGit === false && sources.length > 0 ? [missingGit] : []),
    ...findings,
    ...sources.flatMap(commitStatusFindings),
  ];
}

function commitStatusFindings({ name, commitStatus }: SourceView): Finding[] {
  if (commitStatus?.error === undefined) return [];
  return [
    {
      id: "CommitStatusFails",
      severity: "low",
      about: name,
      finding: `the Git source ${name} cannot report commit statuses: ${commitStatus.error}`,
      risk: "commits are deployed, but the Git provider shows a missing or outdated status",
      command: `wherry source show ${name}`,
      autoFixable: false,
    },
  ];
}

const remedies = {
  SourceFails: "Read the source's error",
  SourceRolledBack: "Read what failed, and why",
  SourceWaits: "Review what the commit would lose",
  SourceOverridden: "To run what Git says again",
} as const;

/** Explains why an app differs from the repository of its Git source. */
export function sourceCauses(sources: readonly SourceView[], app: Subject): Cause[] {
  const isApp = ({ kind, namespace, name }: SourceObject) =>
    kind === app.kind && namespace === app.namespace && name === app.name;
  return sources
    .filter(({ status }) => status.objects.some(isApp))
    .flatMap((source) => problemsOf(source, isApp))
    .flatMap(({ id, finding, command }) =>
      // Skip SourceDegraded, because the app's diagnosis already explains the failure. Skip SourceDrifted, because it
      // is harmless.
      id === "SourceDegraded" || id === "SourceDrifted"
        ? []
        : [{ id, summary: finding, remedy: { text: remedies[id], command } }],
    );
}

interface Problem extends Omit<Finding, "about" | "autoFixable"> {
  readonly id: keyof typeof remedies | "SourceDegraded" | "SourceDrifted";
}

function problemsOf(source: SourceView, isRelevantObject: (object: SourceObject) => boolean): Problem[] {
  const { name, state, status } = source;
  if (state === "Paused") return [];
  const showCommand = `wherry source show ${name}`;
  const problems = status.error === undefined ? [] : [errorProblem(name, status.error, showCommand)];
  // An override is a deliberate change in the cluster, such as stopping an app, that takes precedence over Git.
  const overrides = status.drift.flatMap(({ object, override }) =>
    override && isRelevantObject(object) ? [{ ...override, appName: `${object.namespace}/${object.name}` }] : [],
  );
  const [first] = overrides;
  if (first !== undefined) {
    const more = overrides.length === 1 ? "" : ` (and ${overrides.length - 1} more)`;
    problems.push({
      id: "SourceOverridden",
      severity: "medium",
      finding: `the app ${first.appName} does not run what the Git source ${name} says: ${first.message}${more}`,
      risk: "commits may have no effect on the app",
      command: overrides.length === 1 ? first.command : showCommand,
    });
  }
  const driftedCount = status.drift.filter(({ override }) => override === undefined).length;
  if (driftedCount > 0 && status.error === undefined)
    problems.push({
      id: "SourceDrifted",
      severity: "low",
      finding: `${driftedCount === 1 ? "1 object differs" : `${driftedCount} objects differ`} from the Git source ${name}`,
      risk: "the next commit or sync reverts the changes that were made outside Git",
      command: showCommand,
    });
  return problems;
}

/** The first line of an error message. If that line ends with a colon, the next line is included too. */
const firstLineOf = (message: string) => message.replace(/:\n\s*/g, ": ").split("\n")[0];

function errorProblem(name: string, error: NonNullable<SourceView["status"]["error"]>, command: string): Problem {
  const commit = error.commit && `the commit ${error.commit.id.slice(0, 7)}`;
  const { notRolledBack: whyNotRolledBack, logLines = [] } = error;
  const details = [
    error.hazards?.[0]?.message ?? firstLineOf(error.message),
    ...(whyNotRolledBack === undefined ? [] : [`It was not rolled back, because ${firstLineOf(whyNotRolledBack)}`]),
    ...(logLines.length === 0
      ? []
      : [
          `Last log lines: ${logLines
            .slice(-3)
            .map((line) => JSON.stringify(line))
            .join(", ")}`,
        ]),
  ];
  const problem = (id: Problem["id"], description: string, risk: string): Problem => ({
    id,
    severity: "medium",
    finding: `the Git source ${name} ${description}: ${details.join(". ")}`,
    risk,
    command,
  });
  if (error.reason === "NeedsApproval")
    return problem("SourceWaits", `waits for approval of ${commit}`, "changes in Git are not deployed until then");
  if (error.reason === "RolledBack")
    return problem(
      "SourceRolledBack",
      `does not run ${error.changedSettings ? "its new settings" : commit}`,
      "the changes are not deployed",
    );
  if (error.reason === "Degraded")
    return problem("SourceDegraded", `applied ${commit}, but it does not run`, "an earlier version runs, or none");
  return problem("SourceFails", commit ? `cannot deploy ${commit}` : "fails", "changes in Git are not deployed");
}
