import { useEffect, useState } from "preact/hooks";
import type { ReleaseLog } from "../../../../apps/deploy/protocol/protocol.ts";
import type { DeploymentId } from "../../../../apps/model/record/record.ts";
import { appliedReleases, ownerTextOf, type Release, rollbackText } from "../../../../apps/model/releases/release.ts";
import { appCommand } from "../../../../health/diagnosis/command_text.ts";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import { Card, Command, Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { Badge, Icon, useAction } from "../../ui/index.ts";
import { readReleaseLog } from "../deploy/deploy_api.ts";
import { usePermissions } from "../project/use_project.ts";
import { ago, CommitLine } from "../sources/source_parts.tsx";
import { LogText } from "./log_text.tsx";
import { strings } from "./strings.ts";
import { useReleases } from "./use_releases.ts";

const tones = { deployed: "good", failed: "bad", unfinished: "warning" } as const;

/** Returns the release's number. For a rollback, returns the number of the restored release instead. */
const originalReleaseNumber = ({ restores, number }: Release) => restores ?? number;

function canRestore(release: Release, current: Release | undefined): boolean {
  const isAlreadyDeployed =
    current?.outcome === "deployed" && originalReleaseNumber(current) === originalReleaseNumber(release);
  return release.outcome === "deployed" && release.isSaved === true && !isAlreadyDeployed;
}

interface ReleasesProps {
  /** Identifies a deployment: a Compose project or a named set of manifests, not a Kubernetes Deployment. */
  readonly id: DeploymentId;
  /** Whether the card's title includes the deployment's name. Set it if the page shows several deployments. */
  readonly showsName?: boolean;
  readonly nowMs: number;
}

/**
 * A card that lists a deployment's releases. Each release records one deploy or rollback. Renders nothing if there are
 * no releases.
 */
export function Releases({ id, showsName, nowMs }: ReleasesProps) {
  const releases = useReleases(id.namespace)(id);
  const [current] = appliedReleases(releases);
  const may = usePermissions(id.namespace);
  if (releases.length === 0) return null;
  return (
    <Card title={showsName ? strings.titleWithName(id.name) : strings.title}>
      <ul class="deploy-changes releases">
        {releases.map((release) => (
          <li key={release.number}>
            <ReleaseRow id={id} release={release} hasLogs={may?.readSecrets} nowMs={nowMs} />
            {may?.operate && may.readSecrets && canRestore(release, current) && (
              <a
                class="button"
                aria-label={strings.rollBackTo(release.number)}
                href={linkTo("rollback", id.namespace, id.type, id.name, `${release.number}`)}
              >
                <Icon name="history" />
                {strings.rollBack}
              </a>
            )}
          </li>
        ))}
      </ul>
      <Command line={appCommand("releases", id)} />
    </Card>
  );
}

interface ReleaseProps {
  readonly id: DeploymentId;
  readonly release: Release;
  /** The logs are in a Secret, which not everybody may read. */
  readonly hasLogs?: boolean | undefined;
  readonly nowMs: number;
}

/** Shows the release's number, commit, user and age. */
export function ReleaseTitle({ release, nowMs }: Omit<ReleaseProps, "id">) {
  const { number, restores, commit, user, via, at, failure, changedParts: changed = [] } = release;
  const bylineParts = [`${user} (${strings.via.get(via) ?? via})`, ago(at, nowMs)];
  return (
    <span class="release-title">
      <strong>{strings.release(number)}</strong>
      {restores !== undefined && ` (${rollbackText(release)})`} {commit && <CommitLine commit={commit} />}
      {commit?.hasUncommittedFiles && <small>{strings.uncommitted}</small>}
      {restores === undefined && changed.length > 0 && <small>{strings.changed(changed)}</small>}
      <small>{bylineParts.concat(commit ? strings.committedBy(commit.author) : []).join(", ")}</small>
      {failure && <small>{forConsole(ownerTextOf(release, failure))}</small>}
    </span>
  );
}

export const OutcomeBadge = ({ release: { outcome, isFailedBuild } }: Pick<ReleaseProps, "release">) => (
  <Badge tone={tones[outcome]}>{isFailedBuild ? strings.buildFailed : strings.outcomes[outcome]}</Badge>
);

function ReleaseRow({ id, release, hasLogs, nowMs }: ReleaseProps) {
  const [isOpen, setOpen] = useState(false);
  const { outcome } = release;
  return (
    <details onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
      <summary class="row">
        <Icon name="chevron" />
        <OutcomeBadge release={release} />
        <ReleaseTitle release={release} nowMs={nowMs} />
      </summary>
      {/* The log is stored only when the deploy finishes. `key={outcome}` remounts the details then, to reload it. */}
      {isOpen && <ReleaseDetails key={outcome} id={id} release={release} hasLogs={hasLogs} />}
    </details>
  );
}

function ReleaseDetails({ id, hasLogs, release: { number, outcome, images, changes } }: Omit<ReleaseProps, "nowMs">) {
  const [logs, setLogs] = useState<ReleaseLog>();
  const { run, failure } = useAction();
  useEffect(() => void (hasLogs && run(async () => setLogs(await readReleaseLog({ id, number })))), [hasLogs]);
  const imageLines = images.map(({ workload, image }) => `${workload}: ${image}`);
  const changeLines = changes.map(({ object, action, fields }) => `${object}: ${action} ${fields.join(", ")}`);
  return (
    <>
      <Failure failure={failure} />
      {logs?.buildLog && <LogText label={strings.buildLog} text={logs.buildLog} />}
      {logs?.containerLogs?.map(({ pod, container, hasFailed, lines }) => (
        <div key={pod + container}>
          <p class="quiet">{strings.containerLog(container, hasFailed)}</p>
          <LogText label={container} text={lines.join("\n") || strings.noOutput} />
        </div>
      ))}
      {logs?.log === "" && logs.buildLog === "" && <p class="quiet">{strings.noLog}</p>}
      <details open={outcome === "failed"}>
        <summary class="quiet">{strings.details}</summary>
        {logs?.log && <LogText label={strings.log} text={forConsole(logs.log)} />}
        <dl>
          <Lines title={strings.images} lines={imageLines} />
          <Lines title={strings.changes} lines={changeLines} />
        </dl>
      </details>
    </>
  );
}

function Lines({ title, lines }: { readonly title: string; readonly lines: readonly string[] }) {
  if (lines.length === 0) return null;
  return (
    <div>
      <dt>{title}</dt>
      <dd>{lines.join("\n")}</dd>
    </div>
  );
}
