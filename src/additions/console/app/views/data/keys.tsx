/**
 * Lets the user download a new private key for backup encryption, and enter it later to read a backup. The browser
 * holds the key only in component state.
 */
import { useState } from "preact/hooks";
import type { ScheduleSummary } from "../../../../wherry_api/storage/data_api.ts";
import { Card, Failure } from "../../components.tsx";
import { Field, Icon, Notice, useAction } from "../../ui/index.ts";
import { Choice } from "./choice.tsx";
import { send } from "./requests.ts";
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
  readonly isStored?: boolean;
}

interface KeyCardProps {
  readonly current: ScheduleSummary | undefined;
  readonly generated: NewKey | undefined;
  readonly set: (key: NewKey) => void;
}

export function KeyCard({ current, generated, set }: KeyCardProps) {
  const { run, isBusy, failure } = useAction();
  if (generated === undefined)
    return (
      <Card title={text.title}>
        <p>{current === undefined ? text.explanation : current.recipients ? text.current : text.passphrase}</p>
        {current?.recipients && <p class="lines mono">{current.recipients.join("\n")}</p>}
        <button
          type="button"
          disabled={isBusy}
          onClick={() => run(() => send<NewKey>("POST", "backups/key").then(set))}
        >
          <Icon name="key" />
          {current === undefined ? text.generate : text.replace}
        </button>
        <Failure failure={failure} />
      </Card>
    );
  const download = () => {
    const content = `# public key: ${generated.recipient}\n${generated.identity}\n`;
    const href = URL.createObjectURL(new Blob([content], { type: "text/plain" }));
    Object.assign(document.createElement("a"), { href, download: text.fileName }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
    set({ ...generated, isDownloaded: true });
  };
  return (
    <Card title={text.title}>
      <Notice tone="warning">
        {text.warning} {current !== undefined && text.earlier}
      </Notice>
      <p>
        <button type="button" onClick={download}>
          <Icon name="download" />
          {text.download}
        </button>
      </p>
      <Choice
        checked={generated.isStored ?? false}
        disabled={!generated.isDownloaded}
        set={(isStored) => set({ ...generated, isStored })}
      >
        {text.stored}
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
  const choose = async (file: File | undefined) => {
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
          <input type="file" onChange={({ currentTarget }) => choose(currentTarget.files?.[0])} />
        </Field>
        <Field label={text.pasted} hint={text.use}>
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
