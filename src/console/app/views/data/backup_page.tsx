/** The page for browsing one backup. The user selects a namespace, and then sees its volumes, files and objects. */
import { useState } from "preact/hooks";
import { formatBytes } from "../../../../lib/byte_size.ts";
import type { BackupContentsSummary, FileListing } from "../../../../wherry_api/storage/data_api.ts";
import { Card, Failure, useShowMore } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { timeOfBackup } from "../../model/backups.ts";
import { Badge, Field, Icon, Notice, PageHeader } from "../../ui/index.ts";
import { localTime } from "./backups.tsx";
import { KeyPrompt } from "./keys.tsx";
import { type BackupAccess, usePostQuery } from "./requests.ts";
import { RestoreForm, type RestoreScope } from "./restore_form.tsx";
import { strings } from "./strings.ts";

const text = strings.browse;
/** The HTTP status that the server returns if the backup's decryption key is missing or wrong. */
const keyRequiredStatus = 422;

interface BackupPageProps {
  readonly backup: string;
  /** The app from whose page the user came. */
  readonly app: { readonly namespace: string; readonly name: string } | undefined;
  /** The time to recover a database to, by its log. The backup is the last one before it. */
  readonly at: string | undefined;
}

export function BackupPage({ backup, app, at }: BackupPageProps) {
  const [key, setKey] = useState<string>();
  const [namespace, setNamespace] = useState(app?.namespace ?? "");
  const access = { backup, key };
  const { value, failure } = usePostQuery<BackupContentsSummary>("backups/contents", access);
  const time = timeOfBackup(backup);
  return (
    <>
      <PageHeader
        title={at ? text.recoverTitle(localTime(at)) : text.title(time === undefined ? backup : localTime(time))}
        subtitle={backup}
        back={
          app
            ? { title: app.name, href: linkTo("project", app.namespace, app.name) }
            : { title: strings.backups.title, href: linkTo("data", "backups") }
        }
      />
      {failure?.status === keyRequiredStatus ? (
        <KeyPrompt reason={failure.message} wasRejected={key !== undefined} submit={setKey} />
      ) : (
        <Failure failure={failure} />
      )}
      {value === undefined && failure === undefined && <p class="loading">{strings.loading}</p>}
      {app && value && !value.namespaces.includes(app.namespace) && (
        <Notice tone="warning">{text.lacksApp(app.name)}</Notice>
      )}
      {value !== undefined && app === undefined && (
        <Field label={text.namespace}>
          <select value={namespace} onChange={({ currentTarget }) => setNamespace(currentTarget.value)}>
            <option value="">{text.chooseNamespace}</option>
            {value.namespaces
              .filter((name) => !name.startsWith("kube-"))
              .map((name) => (
                <option key={name}>{name}</option>
              ))}
          </select>
        </Field>
      )}
      {value?.namespaces.includes(namespace) && (
        <NamespaceContents key={namespace} access={access} namespace={namespace} appName={app?.name} at={at} />
      )}
    </>
  );
}

type SavedClaim = BackupContentsSummary["claims"][number];

interface NamespaceContentsProps {
  readonly access: BackupAccess;
  readonly namespace: string;
  /** The app from whose page the user came. */
  readonly appName: string | undefined;
  readonly at: string | undefined;
}

function NamespaceContents({ access, namespace, appName, at }: NamespaceContentsProps) {
  const isApp = appName === namespace;
  const { value, failure } = usePostQuery<BackupContentsSummary>("backups/contents", { ...access, namespace });
  const [browsedClaim, setBrowsedClaim] = useState<SavedClaim>();
  const [restoreScope, setRestoreScope] = useState<RestoreScope>();
  if (value === undefined)
    return failure === undefined ? <p class="loading">{strings.loading}</p> : <Failure failure={failure} />;
  if (restoreScope !== undefined)
    return (
      <RestoreForm
        access={access}
        scope={{ ...restoreScope, at }}
        isForApp={isApp || (appName !== undefined && restoreScope.claim !== undefined)}
        cancel={() => setRestoreScope(undefined)}
      />
    );
  const { claims, objects, dataProblem } = value;
  const databases = claims.filter(({ hasLog }) => hasLog && at !== undefined);
  return (
    <>
      {appName !== undefined && !isApp && <Notice tone="info">{text.sharedNamespace(appName, namespace)}</Notice>}
      {at !== undefined && (
        <Notice tone="info">
          {text.recoverScope} {databases.length === 0 && text.recoverBindMount}
        </Notice>
      )}
      <div class="bar">
        {databases.map(({ name }) => (
          <button key={name} type="button" class="primary" onClick={() => setRestoreScope({ namespace, claim: name })}>
            {text.recoverDatabase(name)}
          </button>
        ))}
        <button
          type="button"
          class={databases.length === 0 ? "primary" : undefined}
          onClick={() => setRestoreScope({ namespace })}
        >
          {text.restoreItem(namespace)}
        </button>
      </div>
      {dataProblem !== undefined && <Notice tone="bad">{dataProblem}</Notice>}
      <Card title={text.volumes}>
        {claims.length === 0 && <p class="quiet">{text.noVolumes}</p>}
        <ul class="entries">
          {claims.map((claim) => (
            <li key={claim.name}>
              <span>
                <b>{claim.name}</b>{" "}
                <Badge tone={claim.hasData ? "good" : "warning"}>{claim.hasData ? text.hasData : text.noData}</Badge>
                {claim.warnings.length > 0 && <small class="problem">{claim.warnings.join("; ")}</small>}
              </span>
              <button type="button" disabled={!claim.hasData} onClick={() => setBrowsedClaim(claim)}>
                {text.files}
              </button>
              <button
                type="button"
                aria-label={text.restoreItem(claim.name)}
                disabled={!claim.hasData}
                onClick={() => setRestoreScope({ namespace, claim: claim.name })}
              >
                {text.restore}
              </button>
            </li>
          ))}
        </ul>
      </Card>
      {browsedClaim !== undefined && (
        <Files
          key={browsedClaim.name}
          access={access}
          claim={browsedClaim}
          restore={(path) => setRestoreScope({ namespace, claim: browsedClaim.name, path })}
        />
      )}
      <details class="card">
        <summary>{text.objects(objects.length)}</summary>
        <div class="lines mono">{objects.join("\n")}</div>
      </details>
    </>
  );
}

interface FilesProps {
  readonly access: BackupAccess;
  readonly claim: SavedClaim;
  readonly restore: (path: string) => void;
}

function Files({ access, claim, restore }: FilesProps) {
  const [directory, setDirectory] = useState("");
  const request = { ...access, volume: claim.volume, path: directory || undefined };
  const { value, failure } = usePostQuery<FileListing>("backups/files", request);
  const entries = value?.entries.toSorted((a, b) => Number(b.type === "dir") - Number(a.type === "dir")) ?? [];
  const [visibleEntries, showMoreButton] = useShowMore(entries, 50);
  const parts = directory === "" ? [] : directory.split("/");
  return (
    <Card title={text.filesOf(claim.name)}>
      <div class="path">
        {[claim.name, ...parts].map((part, depth) => {
          const path = parts.slice(0, depth).join("/");
          return (
            <button key={path} type="button" class="quiet" onClick={() => setDirectory(path)}>
              {part} /
            </button>
          );
        })}
      </div>
      <Failure failure={failure} />
      {value === undefined && failure === undefined && <p class="loading">{strings.loading}</p>}
      {value?.entries.length === 0 && <p class="quiet">{text.emptyDirectory}</p>}
      <ul class="entries">
        {visibleEntries.map(({ path, type, bytes }) => {
          const name = path.slice(path.lastIndexOf("/") + 1);
          return (
            <li key={path}>
              <Icon name={type === "dir" ? "directory" : "file"} />
              <span>
                {type === "dir" ? (
                  <button type="button" class="link" onClick={() => setDirectory(path)}>
                    {name}
                  </button>
                ) : (
                  name
                )}
              </span>
              {type !== "dir" && <small>{type === "file" ? formatBytes(bytes) : type}</small>}
              <button type="button" class="quiet" aria-label={text.restoreItem(name)} onClick={() => restore(path)}>
                {text.restore}
              </button>
            </li>
          );
        })}
      </ul>
      {showMoreButton}
      {value !== undefined && value.omitted > 0 && <p class="quiet">{text.omitted(value.omitted)}</p>}
    </Card>
  );
}
