import {
  type ApplyEvent,
  type DeployRequest,
  deployPath,
  type Inspection,
  maxRequestBytes,
  type PreviewResponse,
  savedFilesSecret,
  savedRequestKey,
} from "../../../../deploy/route/protocol.ts";
import { call, read } from "../../api.ts";
import { pathOf } from "../../model/paths.ts";
import { strings } from "./strings.ts";

export const tooLarge = () => new Error(strings.file.tooLarge(maxRequestBytes / 1000));

function post(request: DeployRequest) {
  const body = JSON.stringify(request);
  if (new Blob([body]).size > maxRequestBytes) throw tooLarge();
  return { method: "POST", body };
}

export const inspectFiles = async (request: DeployRequest) => read<Inspection>(`${deployPath}/inspect`, post(request));

export const previewFiles = async (request: DeployRequest) =>
  read<PreviewResponse>(`${deployPath}/preview`, post(request));

/** Rejects if the server does not start the apply. If the connection is lost later, there is no "done" event. */
export async function applyFiles(request: DeployRequest, onEvent: (event: ApplyEvent) => void): Promise<void> {
  const { body } = await call(`${deployPath}/apply`, post(request));
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const chunk = await reader?.read().catch(() => undefined);
    if (chunk?.value === undefined) return;
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) if (line !== "") onEvent(JSON.parse(line));
  }
}

export async function readSavedRequest(namespace: string, name: string): Promise<DeployRequest> {
  const path = pathOf("v1", "secrets", namespace, savedFilesSecret(name));
  const { data } = await read<{ readonly data?: Readonly<Record<string, string>> }>(path);
  try {
    const bytes = Uint8Array.from(atob(data?.[savedRequestKey] ?? ""), (char) => char.charCodeAt(0));
    const request: DeployRequest = JSON.parse(new TextDecoder().decode(bytes));
    if (request.files.length > 0 && request.files.every(({ path: file }) => typeof file === "string")) return request;
  } catch {
    // The Secret was edited by hand.
  }
  throw new Error(strings.file.notSaved(name));
}
