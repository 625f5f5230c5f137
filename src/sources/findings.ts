/** The findings about Git sources, for `wherry doctor` and alerts. */
import type { Finding } from "../diagnosis/finding.ts";
import type { Source } from "./source.ts";
import { shortCommit } from "./source_text.ts";

/** `hasGit` describes the server that runs the check. It is undefined elsewhere. */
export function sourceFindings(sources: readonly Source[], hasGit?: boolean): Finding[] {
  const missingGit: Finding = {
    id: "GitMissing",
    severity: "medium",
    finding: "git is not installed on this server, but the cluster has Git sources",
    risk: "no commit is deployed while this server is the leader",
    command: "apt-get install -y git",
    autoFixable: false,
  };
  return [...(hasGit === false && sources.length > 0 ? [missingGit] : []), ...sources.flatMap(findingsOf)];
}

function findingsOf({ name, state, status: { error, drift } }: Source): Finding[] {
  const common = { about: name, command: `wherry source show ${name}`, autoFixable: false };
  if (state === "Paused") return [];
  if (error !== undefined) {
    const what = error.commit === undefined ? "fails" : `cannot deploy the commit ${shortCommit(error.commit)}`;
    const finding = `the Git source ${name} ${what}: ${error.message.split("\n")[0]}`;
    return [{ ...common, id: "SourceFails", severity: "medium", finding, risk: "changes in Git are not deployed" }];
  }
  if (drift.length === 0) return [];
  const count = drift.length === 1 ? "1 object differs" : `${drift.length} objects differ`;
  const finding = `${count} from the Git source ${name}`;
  const risk = "the next commit or sync reverts the changes that were made in the cluster";
  return [{ ...common, id: "SourceDrifted", severity: "low", finding, risk }];
}
