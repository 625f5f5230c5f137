/** A database on an app's Data tab: its dumps and imports, and the times that it can be recovered to. */
import { useState } from "preact/hooks";
import { formatBytes } from "../../../../lib/byte_size.ts";
import { downloadedData } from "../../../../protocols/download_frames.ts";
import {
  type DatabaseFacts,
  type DatabaseRequest,
  type DatabaseTarget,
  databaseChoices,
  databaseRequest,
  describeUndumped,
  pieceBytes,
} from "../../../../wherry_api/deploy/database_api.ts";
import {
  type ImportConnection,
  importIdOf,
  importWarning,
  loadDump,
  readRun,
} from "../../../../wherry_api/deploy/database_import.ts";
import { type WalStatus, walStatusesOf } from "../../../../wherry_api/storage/continuous_backup.ts";
import type { BackupsOverview } from "../../../../wherry_api/storage/data_api.ts";
import { ApiFailure, fetchApi, fetchJson, withRetries } from "../../api.ts";
import { Card, Failure } from "../../components.tsx";
import { linkTo } from "../../hooks.ts";
import { linesOf } from "../../live_objects.ts";
import { confirmAction, Field, Notice, useAction } from "../../ui/index.ts";
import { localTime } from "../data/backups.tsx";
import { useNamespace } from "../forks/fork_banner.tsx";
import { strings } from "./strings.ts";

const { database: texts } = strings;

const urlOf = ({ path, query }: DatabaseRequest) => `${path}?${new URLSearchParams(query)}`;
const method = "POST";

const connection: ImportConnection = {
  lines: async (request, signal) => linesOf(await fetchApi(urlOf(request), { method, signal })),
  send: (request, body, signal) =>
    fetchJson(urlOf(request), { method, body, signal, contentType: "application/octet-stream", isRead: true }),
};

/** The file is saved only if the dump is complete. */
async function download(
  target: DatabaseTarget,
  { database }: DatabaseFacts,
  show: (text: string) => void,
): Promise<void> {
  const reader = (await fetchApi(urlOf(databaseRequest("dump", target)), { method })).body?.getReader();
  async function* frames() {
    for (let next = await reader?.read(); next?.value; next = await reader?.read()) yield next.value;
  }
  const parts: Uint8Array<ArrayBuffer>[] = [];
  let bytes = 0;
  const errorOf = (error: unknown) => new Error((error as Error | undefined)?.message ?? texts.cut);
  for await (const part of downloadedData(frames(), errorOf)) {
    parts.push(part as Uint8Array<ArrayBuffer>);
    bytes += part.length;
    show(formatBytes(bytes));
  }
  const href = URL.createObjectURL(new Blob(parts));
  const name = `${target.app}-${target.service}-${database}-${new Date().toISOString().slice(0, 10)}.sql`;
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

async function importFile(
  target: DatabaseTarget,
  facts: DatabaseFacts,
  file: File,
  show: (text: string) => void,
  setLines: (lines: readonly string[]) => void,
): Promise<void> {
  const warning = importWarning(target.app, facts);
  const question = { title: texts.confirm(file.name), text: `T${warning?.slice(1)}.`, confirmLabel: texts.import };
  if (warning && !(await confirmAction({ ...question, typeToConfirm: target.app }))) return;
  async function* pieces() {
    for (let at = 0; at < file.size; at += pieceBytes) {
      show(texts.sent(formatBytes(at), formatBytes(file.size)));
      yield new Uint8Array(await file.slice(at, at + pieceBytes).arrayBuffer());
    }
    show(texts.loading);
  }
  let lines: readonly string[] = [];
  let errors = "";
  const add = (type: string, text: string) => {
    if (type === "error") errors += `${text}\n`;
    else lines = [...lines, text];
    setLines(lines);
  };
  const id = importIdOf(crypto.getRandomValues(new Uint8Array(6)));
  if (!(await loadDump(connection, target, id, pieces(), add))) throw new Error(errors);
  const notes = lines;
  // A pod that starts or stops can cut the browser's connections. The same request then replays the same swap.
  const isOk = await withRetries(async () => {
    [lines, errors] = [notes, ""];
    const response = await fetchApi(urlOf(databaseRequest("swap", target, { id })), { method });
    return readRun(linesOf(response), add, texts.cut).catch(() => Promise.reject(new ApiFailure(0, texts.cut)));
  });
  if (!isOk) throw new Error(errors);
}

interface DatabaseCardProps {
  readonly target: DatabaseTarget;
  readonly mayTransfer: boolean;
  /** Undefined unless the user may restore. */
  readonly backups: BackupsOverview["backups"] | undefined;
  /** True if the page already says that the app has no backup. */
  readonly isNeverSaved: boolean;
}

export function DatabaseCard({ target: service, mayTransfer, backups, isNeverSaved }: DatabaseCardProps) {
  const [target, setTarget] = useState(service);
  const [databases, setDatabases] = useState<readonly string[]>([]);
  const { run, isBusy, failure } = useAction();
  const [progress, setProgress] = useState("");
  const [lines, setLines] = useState<readonly string[]>([]);
  const namespace = useNamespace(target.namespace);
  const own = namespace && walStatusesOf(namespace).find(({ service }) => service === target.service);
  const status = isNeverSaved && own?.problem === undefined ? undefined : own;
  const start = (action: (facts: DatabaseFacts) => Promise<void>) =>
    run(async () => {
      setProgress("");
      setLines([]);
      const facts = await fetchJson<DatabaseFacts>(urlOf(databaseRequest("inspect", target)), { method, isRead: true });
      setDatabases((shown) => databaseChoices(facts) ?? shown);
      await action(facts);
    });
  const choose = async (input: HTMLInputElement) => {
    const file = input.files?.[0];
    if (file) await start((facts) => importFile(target, facts, file, setProgress, setLines));
    input.value = "";
  };
  const dump = async (facts: DatabaseFacts) => {
    await download(target, facts, setProgress);
    const undumped = describeUndumped(target.service, facts);
    if (undumped !== undefined) setLines([`T${undumped.slice(1)}.`]);
  };
  if (!mayTransfer && status === undefined) return null;
  return (
    <Card
      title={texts.title(target.service)}
      actions={
        mayTransfer && (
          <button type="button" disabled={isBusy} onClick={() => start(dump)}>
            {texts.download}
          </button>
        )
      }
    >
      {status && <Recovery status={status} backups={backups} />}
      {databases.length > 0 && (
        <Field label={texts.choose}>
          <select onChange={({ currentTarget }) => setTarget({ ...service, database: currentTarget.value })}>
            {["", ...databases].map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </Field>
      )}
      {mayTransfer && (
        <Field label={texts.importLabel} hint={texts.importHint}>
          <input type="file" disabled={isBusy} onChange={({ currentTarget }) => choose(currentTarget)} />
        </Field>
      )}
      <div class="lines mono" role="status">
        {[...(isBusy ? [progress] : []), ...lines].join("\n")}
      </div>
      <Failure failure={failure} />
    </Card>
  );
}

function Recovery({ status, backups }: { readonly status: WalStatus } & Pick<DatabaseCardProps, "backups">) {
  const { namespace, app, periods, problem, waitsFor } = status;
  const [time, setTime] = useState("");
  const backup = backups?.find(({ created, fork }) => !fork && Date.parse(created) <= Date.parse(time));
  const recover = (event: SubmitEvent) => {
    event.preventDefault();
    if (backup) location.hash = linkTo("data", "backups", backup.name, namespace, app, new Date(time).toISOString());
  };
  return (
    <>
      {problem && <Notice tone="warning">{texts.problem(problem.message)}</Notice>}
      {waitsFor && <Notice tone="info">{texts.waitsFor(waitsFor)}</Notice>}
      {periods.length > 0 && (
        <p>{texts.periods(periods.map(({ from, to }) => texts.period(localTime(from), to && localTime(to))))}</p>
      )}
      {backups && periods.length > 0 && (
        <form class="field" onSubmit={recover}>
          <Field label={texts.time} error={time && !backup ? texts.tooEarly : undefined}>
            <input
              type="datetime-local"
              step="1"
              required
              onInput={({ currentTarget }) => setTime(currentTarget.value)}
            />
          </Field>
          <div class="buttons">
            <button type="submit">{texts.recover}</button>
          </div>
        </form>
      )}
    </>
  );
}
