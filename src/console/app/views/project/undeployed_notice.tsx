import { stateText } from "../../../../apps/sources/definition/source_text.ts";
import { linkTo } from "../../hooks.ts";
import { Notice } from "../../ui/index.ts";
import type { ProjectDetails } from "./use_project.ts";

const isRunning = "the deploy has not finished";
const hasFailed = "the last deploy failed";
const reasons: Readonly<Record<string, string>> = {
  Paused: "the Git source is paused",
  Waiting: "the newest commit waits for approval",
  BuildFailed: "the newest commit does not build",
  RolledBack: "the release failed, and was rolled back",
};

function reasonOf({ editedSource: source, releases: [newest], inForce }: ProjectDetails): string {
  if (inForce === undefined) return "a fork runs no schedules, and has no failover";
  if (source === undefined) return newest?.outcome === "failed" ? hasFailed : isRunning;
  const fallback = source.state === "Failed" ? (reasons[source.status.error?.reason ?? ""] ?? hasFailed) : isRunning;
  return reasons[stateText(source)] ?? fallback;
}

/** Says why the settings that a tab marks are not in force. */
export function UndeployedNotice({ project }: { readonly project: ProjectDetails }) {
  const { editedSource: source, inForce } = project;
  return (
    <Notice tone="warning">
      <b>Some settings are saved, but not deployed,</b> because {reasonOf(project)}.{" "}
      {inForce && <a href={source ? linkTo("sources", source.name) : project.linkTo("releases")}>See the details</a>}
    </Notice>
  );
}

/** Shows the server's text about the values that were changed outside a deploy, for example with kubectl. */
export const DriftNotice = ({ text }: { readonly text: string | undefined }) =>
  text && (
    <Notice tone="warning">
      <b>Changed outside a deploy:</b> {text}
    </Notice>
  );
