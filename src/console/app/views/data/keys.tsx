/**
 * Lets the user download a new private key for backup encryption, and enter it later to read a backup. The browser
 * holds the key only in component state.
 */

import { useState } from "preact/hooks";
import type { ScheduleSummary } from "../../../../wherry_api/storage/data_api.ts";
import { Card, Failure } from "../../components.tsx";
import { keyFileNameFor } from "../../model/backups.ts";
import { Field, Icon, Notice, useAction } from "../../ui/index.ts";
import { Choice } from "./choice.tsx";
import { sendDataRequest } from "./requests.ts";
import { strings } from "./strings.ts";

const text = strings.key;
const maxKeyBytes = 32 * 1024;

export interface NewKey {
  /** The private key, in the format that the `age` encryption tool uses. */
  readonly identity: string;
  /** The public key. */
  readonly recipient: string;
  readonly isDownloaded?: boolean;
  /** Whether the user has confirmed that they saved the key. The backup schedule cannot use the key until then. */
  readonly isSavedByUser?: boolean;
}

interface KeyCardProps {
  /** The schedule, or the one that was turned off and had the same destination. */
  readonly schedule: Pick<ScheduleSummary, "recipients"> | undefined;
  /** Whether a schedule that was turned off has written backups with another key. */
  readonly hadSchedule: boolean;
  readonly newKey: NewKey | undefined;
  readonly onChange: (key: NewKey) => void;
}

export function KeyCard({ schedule, hadSchedule, newKey, onChange }: KeyCardProps) {
  const { run, isBusy, failure } = useAction();
  if (newKey === undefined)
    return (
      <Card title={text.title}>
        <p>
          {schedule === undefined ? text.explanation : schedule.recipients ? text.usesPublicKey : text.usesPassphrase}
        </p>
        {schedule?.recipients && <p class="lines mono">{schedule.recipients.join("\n")}</p>}
        <button
          type="button"
          disabled={isBusy}
          onClick={() => run(() => sendDataRequest<NewKey>("POST", "backups/key").then(onChange))}
        >
          <Icon name="key" />
          {schedule === undefined ? text.generate : text.replace}
        </button>
        <Failure failure={failure} />
      </Card>
    );
  const download = () => {
    const content = `# public key: ${newKey.recipient}\n${newKey.identity}\n`;
    const href = URL.createObjectURL(new Blob([content], { type: "text/plain" }));
    Object.assign(document.createElement("a"), {
      href,
      download: keyFileNameFor(text.fileName, newKey.recipient),
    }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
    onChange({ ...newKey, isDownloaded: true });
  };
  return (
    <Card title={text.title}>
      <Notice tone="warning">
        {text.warning} {(schedule !== undefined || hadSchedule) && text.oldKeyNote}
      </Notice>
      <p>
        <button type="button" onClick={download}>
          <Icon name="download" />
          {text.download}
        </button>
      </p>
      <Choice
        checked={newKey.isSavedByUser ?? false}
        disabled={!newKey.isDownloaded}
        onChange={(isSavedByUser) => onChange({ ...newKey, isSavedByUser })}
      >
        {text.confirmSaved}
      </Choice>
    </Card>
  );
}

interface KeyPromptProps {
  /** Why a key is needed, or why the last one was rejected. */
  readonly reason: string;
  readonly wasRejected: boolean;
  readonly submit: (key: string) => void;
}

export function KeyPrompt({ reason, wasRejected, submit }: KeyPromptProps) {
  const [pastedKey, setPastedKey] = useState("");
  const [error, setError] = useState<string>();
  const submitKeyFile = async (file: File | undefined) => {
    if (file === undefined) return;
    if (file.size > maxKeyBytes) setError(text.tooLarge);
    else submit(await file.text());
  };
  const unlock = (event: SubmitEvent) => {
    event.preventDefault();
    // Extract the key, because a key file that is pasted into this single-line input loses its line breaks.
    submit(/AGE-SECRET-KEY-[0-9A-Z-]+/.exec(pastedKey)?.[0] ?? pastedKey);
  };
  return (
    <Card title={text.title}>
      <Notice tone={wasRejected ? "bad" : "info"}>{reason}</Notice>
      <form onSubmit={unlock}>
        <Field label={text.file} error={error}>
          <input type="file" onChange={({ currentTarget }) => submitKeyFile(currentTarget.files?.[0])} />
        </Field>
        <Field label={text.pasteLabel} hint={text.privacyHint}>
          <input
            type="password"
            autocomplete="off"
            required
            value={pastedKey}
            onInput={({ currentTarget }) => setPastedKey(currentTarget.value)}
          />
        </Field>
        <button type="submit" class="primary">
          {text.unlock}
        </button>
      </form>
    </Card>
  );
}
