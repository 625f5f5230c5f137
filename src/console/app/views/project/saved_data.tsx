/** Downloads and restores the data that an app's stopped containers wrote outside its volumes. */
import { useState } from "preact/hooks";
import type { ApplyEvent } from "../../../../apps/deploy/protocol/protocol.ts";
import { formatBytes } from "../../../../lib/byte_size.ts";
import { fieldOf } from "../../../../lib/record.ts";
import { downloadedData } from "../../../../protocols/download_frames.ts";
import type { FileSet } from "../../../../wherry_api/storage/app_files.ts";
import type { FileListing } from "../../../../wherry_api/storage/app_files_api.ts";
import type { Move, RestorePlan } from "../../../../wherry_api/storage/restore_files_api.ts";
import { fetchApi, fetchJson } from "../../api.ts";
import { Failure } from "../../components.tsx";
import { linesOf } from "../../live_objects.ts";
import { restoreFrom, setsWithData } from "../../model/files/saved_data.ts";
import { confirmAction, Notice, useAction } from "../../ui/index.ts";
import { errorsOf, hasRunSucceeded } from "../deploy/run_stream.ts";
import { strings } from "./saved_data_strings.ts";

type UrlOf = (action: string, query?: Record<string, string>) => string;

interface SavedDataProps {
  readonly urlOf: UrlOf;
  /** Whether the summary has saved data now. The result of a restore stays on the page without it. */
  readonly hasData: boolean;
  readonly moves: readonly Move[];
  onRestored(): void;
}

async function* chunksOf({ body }: Response): AsyncGenerator<Uint8Array> {
  const reader = body?.getReader();
  for (let next = await reader?.read(); next?.value !== undefined; next = await reader?.read()) yield next.value;
}

/** The file is offered only when all of it has arrived. */
async function download(urlOf: UrlOf, { node, id, app, service, gaps }: FileSet): Promise<void> {
  const response = await fetchApi(urlOf("read", { node, id }), { method: "POST", isRead: true });
  const errorOf = (error: unknown) => new Error(String(fieldOf(error, "message") ?? strings.lostConnection));
  const parts: Blob[] = [];
  // A browser can keep blobs on its disk.
  for await (const chunk of downloadedData(chunksOf(response), errorOf)) parts.push(new Blob([chunk.slice()]));
  const href = URL.createObjectURL(new Blob(parts, { type: "application/x-tar" }));
  const name = `${app}-${service}-${id}${gaps.some(({ isData }) => isData) ? "-incomplete" : ""}.tar`;
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Returns false if the user cancels. */
async function restore(urlOf: UrlOf, { id }: FileSet, moves: readonly Move[]): Promise<boolean> {
  const request = { moves, from: [id] };
  const plan = await fetchJson<RestorePlan>(urlOf("plan-restore"), { method: "POST", body: JSON.stringify(request) });
  const { decisions, paths, replaced } = restoreFrom(plan, id);
  const failures = plan.omissions.flatMap(({ text, isFailure }) => (isFailure ? text : []));
  if (paths.length === 0) throw new Error(failures.join("\n") || strings.noVolume);
  const text = [strings.copies(paths), ...(replaced.length > 0 ? [strings.replaces(replaced)] : [])].join(" ");
  const buttonStyle = replaced.length > 0 ? "danger" : "primary";
  if (!(await confirmAction({ title: strings.restoreTitle, text, confirmLabel: strings.restore, buttonStyle })))
    return false;
  const response = await fetchApi(urlOf("restore"), {
    method: "POST",
    body: JSON.stringify({ ...request, decisions }),
  });
  const events: ApplyEvent[] = [];
  for await (const line of linesOf(response)) if (line !== "") events.push(JSON.parse(line));
  if (!hasRunSucceeded(events)) throw new Error(errorsOf(events).join("\n") || strings.lostConnection);
  return true;
}

function describe({ service, stoppedMs = 0, places, files = [] }: FileSet): string {
  const paths = (places.length > 0 ? places : files).map(({ path }) => path);
  const size = formatBytes(files.reduce((sum, { bytes }) => sum + bytes, 0));
  return strings.describe(service, new Date(stoppedMs).toLocaleString(), paths, size);
}

export function SavedData({ urlOf, hasData, moves, onRestored }: SavedDataProps) {
  const [sets, setSets] = useState<readonly FileSet[]>();
  const [isRestored, setRestored] = useState(false);
  const { run, isBusy, failure } = useAction();
  // The list has every file's name, so it is read only on request.
  const load = async () =>
    setSets(setsWithData((await fetchJson<FileListing>(urlOf("list"), { method: "POST" })).sets));
  const restoreSet = async (set: FileSet) => {
    setRestored(await restore(urlOf, set, moves));
    onRestored();
    await load();
  };
  if (!hasData && sets === undefined) return null;
  return (
    <>
      {sets === undefined ? (
        <div class="buttons">
          <button type="button" disabled={isBusy} onClick={() => run(load)}>
            {strings.show}
          </button>
        </div>
      ) : (
        <Notice tone="info">
          <div class="lines">
            <strong>{strings.title}</strong>
            {isRestored && <p>{strings.restored}</p>}
            {sets.length === 0 && <p>{strings.none}</p>}
            {sets.map((set) => (
              <div key={set.id} class="lines">
                <p>{describe(set)}</p>
                {set.gaps.flatMap(({ isData, message }) => (isData ? <p>{strings.incomplete(message)}</p> : []))}
                <div class="buttons">
                  <button type="button" disabled={isBusy} onClick={() => run(() => download(urlOf, set))}>
                    {strings.download}
                  </button>
                  <button type="button" disabled={isBusy} onClick={() => run(() => restoreSet(set))}>
                    {strings.restore}
                  </button>
                </div>
              </div>
            ))}
          </div>
        </Notice>
      )}
      <Failure failure={failure} />
    </>
  );
}
