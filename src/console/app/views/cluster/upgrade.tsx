import { useEffect, useState } from "preact/hooks";
import { isUpgradeRunning, upgradePath } from "../../../../cluster/upgrade/paths.ts";
import type { Upgrade, UpgradeOverview } from "../../../../cluster/upgrade/status.ts";
import { ageOf } from "../../../../lib/duration.ts";
import { fetchJson } from "../../api.ts";
import { Card, Failure, TableHead } from "../../components.tsx";
import { linkTo, usePolled } from "../../hooks.ts";
import { Badge, confirmAction, Field, Notice, PageHeader, useAction } from "../../ui/index.ts";
import type { ViewProps } from "../../view_props.ts";
import { Choice } from "../data/choice.tsx";
import { distinctWherryVersions, useNodes } from "./nodes.ts";
import { strings } from "./strings.ts";
import { uploadArchives, verifyArchive } from "./upload.ts";

const text = strings.upgrade;
const stateTones = {
  pending: "neutral",
  staged: "neutral",
  restarting: "info",
  done: "good",
  unchanged: "neutral",
  failed: "bad",
} as const;

const requestUpgrade = (request: object) =>
  fetchJson<Upgrade>(upgradePath, { method: "POST", body: JSON.stringify(request) });

export function UpgradePage({ nowMs }: ViewProps) {
  const versions = distinctWherryVersions(useNodes().items);
  const { value, failure } = usePolled<UpgradeOverview>(upgradePath, 2000);
  // Remember the upgrade that this page started, and display it until polling catches up. Polling can lag because the
  // server restarts. It has caught up once the polled ID differs from `previousId`, the ID of the preceding upgrade.
  const [startedUpgrade, setStartedUpgrade] = useState<{
    readonly upgrade: Upgrade;
    readonly previousId: string | undefined;
  }>();
  const upgrade =
    startedUpgrade !== undefined && startedUpgrade.previousId === value?.upgrade?.id
      ? startedUpgrade.upgrade
      : value?.upgrade;
  const startUpgrade = async (request: object) =>
    setStartedUpgrade({ upgrade: await requestUpgrade(request), previousId: value?.upgrade?.id });
  const isUpgrading = upgrade !== undefined && isUpgradeRunning(upgrade);
  const [hasSeenUpgradeRun, setHasSeenUpgradeRun] = useState(false);
  useEffect(() => setHasSeenUpgradeRun((before) => before || isUpgrading), [isUpgrading]);
  const rollbackAction = useAction();
  const confirmRollback = async ({ version }: Upgrade) => {
    if (
      await confirmAction({ title: text.rollbackTitle(version), text: text.rollbackText, confirmLabel: text.rollback })
    )
      await rollbackAction.run(() => startUpgrade({ rollback: true, skipBackup: upgrade?.backup === undefined }));
  };
  // `upgrade` is the last operation, which may itself be a rollback (it then has no archive). Offer the rollback button
  // after an upgrade. After a rollback, offer it only as a retry, if that rollback failed or skipped a node.
  const canRollBack =
    upgrade?.archive !== undefined || upgrade?.phase === "failed" || upgrade?.nodes.some(({ skipped }) => skipped);
  const hasChangedNodes = upgrade?.nodes.some(({ state }) => state === "done" || upgrade.archive === undefined);
  return (
    <>
      <PageHeader
        title={text.title}
        subtitle={versions.length > 0 && text.subtitle(versions)}
        back={{ title: strings.title, href: linkTo("servers") }}
      >
        {hasSeenUpgradeRun && !isUpgrading && (
          <button type="button" class="primary" onClick={() => location.reload()}>
            {text.reload}
          </button>
        )}
        {upgrade !== undefined && !isUpgrading && canRollBack && hasChangedNodes && (
          <button
            type="button"
            class="danger"
            disabled={rollbackAction.isBusy}
            onClick={() => confirmRollback(upgrade)}
          >
            {text.rollback}
          </button>
        )}
      </PageHeader>
      {isUpgrading && failure !== undefined ? (
        <Notice tone="info">{text.restarting}</Notice>
      ) : (
        <Failure failure={failure} />
      )}
      <Failure failure={rollbackAction.failure} />
      {upgrade !== undefined && <Progress upgrade={upgrade} nowMs={nowMs} />}
      {value !== undefined && !isUpgrading && <UpgradeForm startUpgrade={startUpgrade} />}
    </>
  );
}

function Progress({ upgrade, nowMs }: { readonly upgrade: Upgrade; readonly nowMs: number }) {
  const { archive, version, phase, error, backup, nodes, startedBy, startedAt } = upgrade;
  const [, roleHeader, fromHeader, toHeader, stateHeader] = text.columns;
  const badge = (
    <span role="status">
      <Badge tone={phase === "failed" ? "bad" : phase === "succeeded" ? "good" : "info"}>{text.phases[phase]}</Badge>
    </span>
  );
  return (
    <Card title={archive === undefined ? text.rollbackFrom(version) : text.upgradeTo(version)} actions={badge}>
      <p class="quiet lines">
        {text.startedBy(startedBy, ageOf(startedAt, Math.max(nowMs, Date.parse(startedAt))))}{" "}
        {isUpgradeRunning(upgrade) && text.runsInBackground}{" "}
        {backup && text.backupLocation(backup.path, backup.node, backup.passphraseFile)}
      </p>
      {error !== undefined && <p class="failure">{`${error}\n${text.retryHint}`}</p>}
      {nodes.map(
        ({ name, skipped }) =>
          skipped !== undefined && (
            <p key={name} class="failure">
              {text.rollbackSkipped(name, skipped, version)}
            </p>
          ),
      )}
      <table>
        <TableHead names={text.columns} />
        <tbody>
          {nodes.map((node) => (
            <tr key={node.name}>
              <td>
                <b>{node.name}</b>
              </td>
              <td data-name={roleHeader}>{node.role}</td>
              <td data-name={fromHeader}>{node.from}</td>
              <td data-name={toHeader}>{node.to}</td>
              <td data-name={stateHeader}>
                <Badge tone={stateTones[node.state]}>{text.nodeStates[node.state]}</Badge>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </Card>
  );
}

function UpgradeForm({ startUpgrade }: { readonly startUpgrade: (request: object) => Promise<void> }) {
  const [files, setFiles] = useState<readonly File[]>([]);
  const [checksumFile, setChecksumFile] = useState<File>();
  const [checksum, setChecksum] = useState("");
  const [shouldBackUp, setShouldBackUp] = useState(true);
  const [step, setStep] = useState<{ readonly title: string; readonly fraction?: number }>();
  const { run, isBusy, failure } = useAction();
  const verifyAndUpgrade = async () => {
    setStep({ title: text.verifying });
    const archives = [];
    for (const file of files) archives.push({ file, sha256: await verifyArchive(file, checksumFile, checksum) });
    setStep(undefined);
    const confirmation = {
      title: text.confirmTitle,
      text: text.confirmText(files.map(({ name }) => name).join(" and ")),
      confirmLabel: text.title,
    };
    if (!(await confirmAction({ ...confirmation, buttonStyle: "primary" }))) return;
    const uploaded = await uploadArchives(archives, (fraction) => setStep({ title: text.uploading, fraction }));
    setStep({ title: text.checking });
    await startUpgrade({ ...uploaded, skipBackup: !shouldBackUp });
  };
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    if (files.length > 0) void run(verifyAndUpgrade);
  };
  return (
    <Card title={text.formTitle}>
      <form onSubmit={submit}>
        <Field label={text.archive} hint={text.archiveHint}>
          <input
            type="file"
            required
            multiple
            onChange={({ currentTarget }) => setFiles(Array.from(currentTarget.files ?? []))}
          />
        </Field>
        <Field label={text.checksumFile}>
          <input type="file" onChange={({ currentTarget }) => setChecksumFile(currentTarget.files?.[0])} />
        </Field>
        <Field label={text.pasteChecksum} hint={text.checksumHint}>
          <input class="mono" value={checksum} onInput={({ currentTarget }) => setChecksum(currentTarget.value)} />
        </Field>
        <div class="choices">
          <Choice checked={shouldBackUp} onChange={setShouldBackUp}>
            {text.backUpFirst}
          </Choice>
        </div>
        {isBusy && step !== undefined && (
          <p role="status">
            <progress key={step.title} class="wide" aria-label={step.title} value={step.fraction} />
            {step.title}
          </p>
        )}
        <button type="submit" class="primary" disabled={isBusy}>
          {text.start}
        </button>
        <Failure failure={failure} />
      </form>
    </Card>
  );
}
