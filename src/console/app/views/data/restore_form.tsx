import { useState } from "preact/hooks";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import type { RestorePreview } from "../../../../wherry_api/storage/data_api.ts";
import { Card, Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { confirmAction, Field, Notice, useAction } from "../../ui/index.ts";
import { localTime } from "./backups.tsx";
import { Choice } from "./choice.tsx";
import { type BackupAccess, sendDataRequest } from "./requests.ts";
import { strings } from "./strings.ts";

const text = strings.restore;

export interface RestoreScope {
  readonly namespace: string;
  readonly claim?: string;
  readonly path?: string;
  readonly at?: string | undefined;
}

interface RestoreFormProps {
  readonly access: BackupAccess;
  readonly scope: RestoreScope;
  /** True if the user came from an app's page, and the scope is that app or one of the volumes. */
  readonly isForApp: boolean;
  readonly cancel: () => void;
}

type ClaimPreview = RestorePreview["claims"][number];

function describeClaimRestore(preview: ClaimPreview, path: string | undefined): string {
  const { name, isPath, action, time, oldData, pods, warnings } = preview;
  // `isPath` is true for a bind mount or a host path. `oldData` describes what happens to the replaced data.
  const item = isPath ? name : `volume ${name}`;
  const actionText = action === "replace" ? text.replace(text.dataOf(item, path), oldData) : text[action](item);
  const notes = warnings.map((warning) => `Warning: ${forConsole(warning)}.`);
  return [
    actionText,
    ...(time === undefined ? [] : [text.dataTime(localTime(time))]),
    ...(pods.length > 0 ? [text.servicesRestart] : []),
    ...notes,
  ].join(" ");
}

const changesNothing = ({ created, claims }: RestorePreview) =>
  created.length === 0 && claims.every(({ action }) => action === "keep" || action === "none");

/** The warnings, and the backup's origin if that is not this cluster. */
const warningsOf = ({ origin, isOfThisCluster, warnings }: RestorePreview) =>
  (isOfThisCluster ? warnings : [origin, ...warnings]).map(forConsole);

export function RestoreForm({ access, scope, isForApp, cancel }: RestoreFormProps) {
  const { namespace, claim, path } = scope;
  // The restore modes: "missing" restores only what no longer exists, "inPlace" replaces the current data, and "beside"
  // restores a copy under a new name.
  const modes =
    claim === undefined
      ? {
          missing: text.onlyMissing,
          inPlace: text.appInPlace,
          beside: text.asNewApp,
        }
      : { beside: text.asNewVolume, inPlace: text.inPlace };
  // A file in a new volume would be out of reach, because no service mounts that volume.
  const isInPlaceByDefault = isForApp || path !== undefined;
  const [mode, setMode] = useState(isInPlaceByDefault ? "inPlace" : claim === undefined ? "missing" : "beside");
  const [newName, setNewName] = useState(`${claim ?? namespace}-restored`);
  const [lastPreview, setLastPreview] = useState<RestorePreview & { readonly settingsKey: string }>();
  const [overrides, setOverrides] = useState({
    allowMixed: false,
    allowSecondWriter: false,
    allowNewUsers: false,
    fromOtherCluster: false,
  });
  const { run, isBusy, failure } = useAction();
  const request = {
    ...access,
    ...scope,
    ...overrides,
    inPlace: mode === "inPlace",
    newName: mode === "beside" ? newName : undefined,
  };
  const settingsKey = `${mode} ${newName} ${Object.values(overrides)}`;
  // A preview is valid only for the settings that it was computed with.
  const preview = lastPreview?.settingsKey === settingsKey ? lastPreview : undefined;
  const subject = [path, claim && `volume ${claim}`].filter(Boolean).join(" in ") || namespace;
  const showPreview = (event: SubmitEvent) => {
    event.preventDefault();
    void run(async () =>
      setLastPreview({ ...(await sendDataRequest<RestorePreview>("POST", "backups/preview", request)), settingsKey }),
    );
  };
  const restore = async (confirmed: RestorePreview) => {
    const { created, claims } = confirmed;
    const replacesData = claims.some(({ action }) => action === "replace");
    const lines = [
      ...warningsOf(confirmed).map((line) => `${line}.`),
      ...(created.length > 0 ? [`${text.createdCount(created.length)}.`] : []),
      ...claims.map((each) => describeClaimRestore(each, path)),
    ];
    const isConfirmed = await confirmAction({
      title: text.confirmTitle(subject),
      text: lines.join("\n\n"),
      confirmLabel: text.confirmLabel,
      typeToConfirm: replacesData ? (claim ?? namespace) : undefined,
      buttonStyle: replacesData ? "danger" : "primary",
    });
    if (isConfirmed && (await run(() => sendDataRequest("POST", "backups/restore", request))))
      location.hash = linkTo("data", "backups");
  };
  const choices = (isShown: (name: string) => boolean) =>
    Object.entries(modes).map(
      ([name, label]) =>
        isShown(name) && (
          <Choice key={name} group="mode" checked={mode === name} onChange={() => setMode(name)}>
            {label}
          </Choice>
        ),
    );
  const canRestore = preview !== undefined && !changesNothing(preview);
  return (
    <Card title={text.title(subject)}>
      <form onSubmit={showPreview}>
        <fieldset class="choices" aria-label={text.modeLabel}>
          {choices((name) => !isForApp || name === "inPlace")}
          {isForApp && (
            <details>
              <summary>{text.otherModes}</summary>
              {choices((name) => name !== "inPlace")}
            </details>
          )}
        </fieldset>
        {mode === "beside" && (
          <Field label={text.newName}>
            <input required value={newName} onInput={({ currentTarget }) => setNewName(currentTarget.value)} />
          </Field>
        )}
        {(["allowMixed", "allowSecondWriter", "allowNewUsers", "fromOtherCluster"] as const).map(
          (name) =>
            // Show the checkbox that overrides a safety check only after that check has failed.
            (overrides[name] || failure?.causes.some(({ field }) => field === name)) && (
              <Choice
                key={name}
                checked={overrides[name]}
                onChange={() => setOverrides({ ...overrides, [name]: !overrides[name] })}
              >
                {text[name]}
              </Choice>
            ),
        )}
        {preview !== undefined && <Preview preview={preview} path={path} isInPlace={request.inPlace} />}
        <div class="buttons">
          {canRestore && (
            <button type="button" class="primary" disabled={isBusy} onClick={() => restore(preview)}>
              {text.restoreNow}
            </button>
          )}
          <button type="submit" class={canRestore ? undefined : "primary"} disabled={isBusy}>
            {text.preview}
          </button>
          <button type="button" onClick={cancel}>
            {strings.cancel}
          </button>
        </div>
        <Failure failure={failure} />
      </form>
    </Card>
  );
}

interface PreviewProps {
  readonly preview: RestorePreview;
  readonly path: string | undefined;
  readonly isInPlace: boolean;
}

function Preview({ preview, path, isInPlace }: PreviewProps) {
  const { origin, created, unchanged, claims } = preview;
  const pods = [...new Set(claims.flatMap((claim) => claim.pods))];
  const isRisky = ({ action, warnings }: ClaimPreview) =>
    action === "replace" || action === "none" || warnings.length > 0;
  return (
    <div class="restore-preview">
      {warningsOf(preview).map((warning) => (
        <Notice key={warning} tone="warning">
          {warning}.
        </Notice>
      ))}
      {changesNothing(preview) && (
        <Notice tone="info">
          {text.noChanges} {!isInPlace && claims.some(({ action }) => action === "keep") && text.chooseInPlace}
        </Notice>
      )}
      {claims.map((claim) => (
        <Notice key={claim.name} tone={isRisky(claim) ? "warning" : "info"}>
          {describeClaimRestore(claim, path)}
        </Notice>
      ))}
      {created.length > 0 && (
        <details>
          <summary>{text.createdCount(created.length)}</summary>
          <div class="lines mono">{created.join("\n")}</div>
        </details>
      )}
      <details>
        <summary>{text.details}</summary>
        <p>{origin}.</p>
        {pods.length > 0 && <p>{text.podsToRestart(pods)}</p>}
        {unchanged.length > 0 && (
          <>
            <p>{text.unchangedCount(unchanged.length)}:</p>
            <div class="lines mono">{unchanged.join("\n")}</div>
          </>
        )}
      </details>
    </div>
  );
}
