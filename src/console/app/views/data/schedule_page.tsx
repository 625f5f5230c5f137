import { useState } from "preact/hooks";
import type { BackupListing } from "../../../../wherry_api/storage/backup_listing.ts";
import { type BackupsOverview, dataPath, type ScheduleSummary } from "../../../../wherry_api/storage/data_api.ts";
import { fetchJson } from "../../api.ts";
import { Card, Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { withEdits } from "../../model/edited_fields.ts";
import { confirmAction, Field, PageHeader, useAction } from "../../ui/index.ts";
import { leaveTo, useUnsavedEdits } from "../../unsaved_edits.ts";
import { strings as forkStrings } from "../forks/strings.ts";
import { useBackups } from "./backups.tsx";
import { Choice } from "./choice.tsx";
import { KeyCard, type NewKey } from "./keys.tsx";
import { sendDataRequest } from "./requests.ts";
import { strings } from "./strings.ts";

const text = strings.schedule;
const backupsLink = linkTo("data", "backups");
const retentionKeys = ["last", "daily", "weekly", "monthly"] as const;
const destinationFields = ["type", "path", "url", "endpoint", "region", "accessKeyId", "secret"] as const;

const withoutEndSlash = (to: string) => to.replace(/\/+$/, "");
const readSchedule = async () => (await fetchJson<BackupsOverview>(`${dataPath}/backups`)).schedule;

export function SchedulePage() {
  const { value, failure } = useBackups(3_600_000);
  return (
    <>
      <PageHeader title={text.title} back={{ title: strings.backups.title, href: backupsLink }} />
      <Failure failure={failure} />
      {value !== undefined && (
        <ScheduleForm
          schedule={value.schedule}
          hasLostBackups={value.hasVanished === true}
          hadSchedule={value.hadSchedule === true}
          earlierKeys={value.earlierKeys}
        />
      )}
    </>
  );
}

function initialValues(current: ScheduleSummary | undefined) {
  const { last, daily, weekly, monthly } = current?.retention ?? { last: 7, daily: 7, weekly: 4, monthly: 3 };
  const cron = current?.schedule ?? "0 3 * * *";
  return {
    type: current?.s3 === undefined ? "directory" : "bucket",
    path: current?.s3 === undefined ? (current?.to ?? "") : "",
    url: current?.s3 === undefined ? "" : current.to,
    endpoint: "",
    region: "us-east-1",
    accessKeyId: "",
    ...current?.s3,
    secret: "",
    interval: Object.hasOwn(text.intervals, cron) ? cron : "custom",
    cron,
    drill: current?.drill ?? "",
    last: `${last}`,
    daily: `${daily}`,
    weekly: `${weekly}`,
    monthly: `${monthly}`,
  };
}

interface ScheduleFormProps extends Pick<BackupListing, "earlierKeys"> {
  readonly schedule: ScheduleSummary | undefined;
  /** True if the last backup failed because the earlier backups have vanished from the destination. */
  readonly hasLostBackups: boolean;
  readonly hadSchedule: boolean;
}

function ScheduleForm({ schedule: polled, hasLostBackups, hadSchedule, earlierKeys = {} }: ScheduleFormProps) {
  // Remember the schedule as it was when the form opened. Edits are detected by comparing the form with this copy, so
  // polling must not update it.
  const [scheduleAtOpen] = useState(polled);
  const [values, setValues] = useState(initialValues(scheduleAtOpen));
  const [createDirectory, setCreateDirectory] = useState(false);
  const [includeVolumes, setIncludeVolumes] = useState(scheduleAtOpen?.volumes ?? true);
  // `bindMounts` stays undefined until the user clicks its checkbox. A schedule from a version before 0.2.1 lacks this
  // setting, and saving must not add it silently.
  const [bindMounts, setBindMounts] = useState<boolean>();
  // Whether the user agrees to continue although earlier backups are missing from the destination.
  const [acceptMissing, setAcceptMissing] = useState(false);
  const [newEncryptionKey, setNewEncryptionKey] = useState<NewKey>();
  const { run, isBusy, failure } = useAction();
  const inputProps = (name: keyof typeof values) => ({
    value: values[name],
    required: true,
    onInput: ({ currentTarget: { value } }: { readonly currentTarget: { readonly value: string } }) =>
      setValues((before) => ({ ...before, [name]: value })),
  });
  useUnsavedEdits(JSON.stringify(values) !== JSON.stringify(initialValues(scheduleAtOpen)));
  const isBucket = values.type === "bucket";
  const entered = withoutEndSlash(isBucket ? values.url : values.path);
  const [, recipients] = Object.entries(earlierKeys).find(([to]) => withoutEndSlash(to) === entered) ?? [];
  const currentKey = scheduleAtOpen ?? (recipients && { recipients });
  const hasEncryptionKey = newEncryptionKey === undefined ? currentKey !== undefined : newEncryptionKey.isSavedByUser;
  const submitAndGoBack = async (request: () => Promise<unknown>) => {
    if (await run(request)) leaveTo(backupsLink);
  };
  const save = async (event: SubmitEvent) => {
    event.preventDefault();
    const confirmation = {
      title: text.changeTitle,
      text: text.changeText,
      confirmLabel: text.save,
      buttonStyle: "primary",
    } as const;
    if (!hasEncryptionKey || (scheduleAtOpen !== undefined && !(await confirmAction(confirmation)))) return;
    await submitAndGoBack(async () =>
      sendDataRequest("PUT", "backups/schedule", buildSaveRequest(await readSchedule())),
    );
  };
  /**
   * Builds the save request. The API replaces the whole schedule, so unedited fields are taken from the latest stored
   * version.
   */
  const buildSaveRequest = (latest: ScheduleSummary | undefined) => {
    const merged = withEdits(initialValues(latest ?? scheduleAtOpen), initialValues(scheduleAtOpen), values);
    // The destination fields depend on each other, as do the interval fields. If the user edited any field in such a
    // group, take the whole group from the form.
    const valuesForGroup = (...keys: readonly (keyof typeof values)[]) =>
      keys.some((name) => values[name] !== initialValues(scheduleAtOpen)[name]) ? values : merged;
    const { type, path, url, endpoint, region, accessKeyId, secret } = valuesForGroup(...destinationFields);
    const destination =
      type === "bucket"
        ? { to: url, s3: { endpoint, region, accessKeyId, secretAccessKey: secret || undefined } }
        : { to: path, createDirectory };
    const { interval, cron } = valuesForGroup("interval", "cron");
    const schedule = interval === "custom" ? cron : interval;
    const retention = Object.fromEntries(retentionKeys.map((unit) => [unit, Number(merged[unit])]));
    const includeVolumesToSend =
      includeVolumes === scheduleAtOpen?.volumes ? (latest?.volumes ?? includeVolumes) : includeVolumes;
    // An omitted field keeps its stored value.
    const bindMountsToSend = scheduleAtOpen === undefined ? (bindMounts ?? true) : bindMounts;
    const optionalFields = {
      bindMounts: includeVolumesToSend ? bindMountsToSend : undefined,
      drill: values.drill === initialValues(scheduleAtOpen).drill ? undefined : values.drill || false,
      acceptMissing: acceptMissing || undefined,
    };
    return {
      ...destination,
      ...optionalFields,
      schedule,
      retention,
      volumes: includeVolumesToSend,
      recipient: newEncryptionKey?.recipient,
    };
  };
  const turnOff = async () => {
    // A schedule without `recipients` (public keys) encrypts its backups with a passphrase.
    const consequences = text.turnOffText(scheduleAtOpen?.recipients === undefined);
    if (await confirmAction({ title: text.turnOffTitle, text: consequences, confirmLabel: text.turnOff }))
      await submitAndGoBack(() => sendDataRequest("DELETE", "backups/schedule"));
  };
  return (
    <form onSubmit={save}>
      <Card title={text.destinationTitle}>
        <Field label={text.type}>
          <select {...inputProps("type")}>
            <option value="directory">{text.directory}</option>
            <option value="bucket">{text.bucket}</option>
          </select>
        </Field>
        {isBucket ? (
          <div class="fields" key="bucket">
            <Field label={text.url}>
              <input {...inputProps("url")} pattern="s3://.+" placeholder="s3://bucket/wherry" />
            </Field>
            <Field label={text.endpoint}>
              <input {...inputProps("endpoint")} type="url" placeholder="https://s3.example.com" />
            </Field>
            <Field label={text.region}>
              <input {...inputProps("region")} />
            </Field>
            <Field label={text.accessKeyId}>
              <input {...inputProps("accessKeyId")} autocomplete="off" />
            </Field>
            <Field label={text.secret} hint={scheduleAtOpen?.s3 && text.secretHint}>
              <input
                {...inputProps("secret")}
                type="password"
                autocomplete="new-password"
                required={!scheduleAtOpen?.s3}
              />
            </Field>
          </div>
        ) : (
          <div key="directory">
            <Field label={text.path} hint={text.pathHint}>
              <input {...inputProps("path")} placeholder="/mnt/backups" />
            </Field>
            <Choice checked={createDirectory} onChange={setCreateDirectory}>
              {text.createDirectory}
            </Choice>
          </div>
        )}
        {(hasLostBackups || acceptMissing || failure?.causes.some(({ field }) => field === "acceptMissing")) && (
          <Choice checked={acceptMissing} onChange={setAcceptMissing}>
            {text.acceptMissing}
          </Choice>
        )}
      </Card>
      <Card title={text.intervalTitle}>
        <div class="fields">
          <Field label={text.interval} hint={text.timeZone}>
            <select {...inputProps("interval")}>
              {Object.entries({ ...text.intervals, custom: text.custom }).map(([value, title]) => (
                <option key={value} value={value}>
                  {title}
                </option>
              ))}
            </select>
          </Field>
          {values.interval === "custom" && (
            <Field label={text.cron}>
              <input {...inputProps("cron")} class="mono" />
            </Field>
          )}
        </div>
        <div class="fields">
          {retentionKeys.map((unit) => (
            <Field key={unit} label={text.retention[unit]}>
              <input {...inputProps(unit)} type="number" min={unit === "last" ? 1 : 0} />
            </Field>
          ))}
        </div>
        <Choice checked={includeVolumes} onChange={setIncludeVolumes}>
          {text.includeVolumes}
        </Choice>
        <Choice
          checked={includeVolumes && (bindMounts ?? scheduleAtOpen?.bindMounts ?? true)}
          disabled={!includeVolumes}
          onChange={setBindMounts}
        >
          {text.bindMounts}
        </Choice>
        <Field label={forkStrings.drills.title} hint={forkStrings.drills.scheduleHint}>
          <select {...inputProps("drill")} required={false}>
            {Object.entries({ [values.drill]: values.drill, ...forkStrings.drills.intervals }).map(([value, title]) => (
              <option key={value} value={value}>
                {title}
              </option>
            ))}
          </select>
        </Field>
      </Card>
      <KeyCard
        schedule={currentKey}
        hadSchedule={hadSchedule}
        newKey={newEncryptionKey}
        onChange={setNewEncryptionKey}
      />
      <div class="buttons">
        <button type="submit" class="primary" disabled={isBusy || !hasEncryptionKey}>
          {text.save}
        </button>
        {scheduleAtOpen !== undefined && (
          <button type="button" class="danger" disabled={isBusy} onClick={turnOff}>
            {text.turnOff}
          </button>
        )}
        {!hasEncryptionKey && <span class="quiet">{strings.key.downloadFirst}</span>}
      </div>
      <Failure failure={failure} />
    </form>
  );
}
