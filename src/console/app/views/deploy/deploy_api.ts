import type { Preview } from "../../../../apps/check/preview.ts";
import { templateFileOf } from "../../../../apps/compose/project/header.ts";
import {
  type ApplyEvent,
  type AppRequest,
  type DeployRequest,
  deployPath,
  type Inspection,
  maxRequestBytes,
  type PreviewResponse,
  type ReleaseLog,
  type ReleaseRequest,
  type ReleaseRollbackRequest,
  type RollbackPreview,
  type SavedApp,
} from "../../../../apps/deploy/protocol/protocol.ts";
import type { RemovalRequest } from "../../../../apps/plan/facts/plan.ts";
import { movedToTemplate } from "../../../../apps/templates/newer_version.ts";
import { type TemplateList, templatesPath } from "../../../../apps/templates/protocol.ts";
import { forConsole } from "../../../../wherry_api/deploy/console_text.ts";
import { ApiFailure, fetchJson } from "../../api.ts";
import { type ConfigObject, decodeValue } from "../../model/settings/entries.ts";
import { startAndFollowRun } from "./run_stream.ts";
import { strings } from "./strings.ts";

export const tooLargeError = () => new Error(strings.file.tooLarge(maxRequestBytes / 1000));

function bodyOf(request: object): string {
  const body = JSON.stringify(request);
  if (new Blob([body]).size > maxRequestBytes) throw tooLargeError();
  return body;
}

const maxBusyRetries = 60;
const busyRetryDelayMs = 500;

/** Retries while the server is busy, because a form's checks in the background can use up the user's request slots. */
async function queryDeployApi<T>(action: string, request: object): Promise<T> {
  for (let retries = 0; ; retries++) {
    try {
      return await fetchJson<T>(`${deployPath}/${action}`, { method: "POST", body: bodyOf(request), isRead: true });
    } catch (error) {
      if (!(error instanceof ApiFailure && error.status === 429) || retries === maxBusyRetries) throw error;
      await new Promise((resolve) => setTimeout(resolve, busyRetryDelayMs));
    }
  }
}

export const inspectFiles = (request: DeployRequest) => queryDeployApi<Inspection>("inspect", request);

const hazardIdsOf = (preview: Preview | undefined) => preview?.hazards.map(({ id }) => id) ?? [];

/**
 * Requests a preview as if the user had confirmed every hazard. A hazard is a risk, such as data loss, that blocks a
 * deploy until its ID is listed in `allow`. Any problems that remain in the result cannot be overridden.
 */
async function previewWithHazardsConfirmed<T>(
  action: string,
  request: object & Pick<DeployRequest, "allow">,
  previewOf: (response: T) => Preview | undefined,
) {
  const response = await queryDeployApi<T>(action, request);
  const allow = hazardIdsOf(previewOf(response));
  if (allow.length === 0) return response;
  return queryDeployApi<T>(action, { ...request, allow: [...(request.allow ?? []), ...allow] });
}

export async function previewFiles(request: DeployRequest): Promise<PreviewResponse> {
  const response = await previewWithHazardsConfirmed<PreviewResponse>("preview", request, ({ preview }) => preview);
  const { preview, problem, consoleProblem = problem } = response;
  return {
    ...response,
    problem: consoleProblem && forConsole(consoleProblem),
    ...(preview && { preview: { ...preview, problems: preview.problems.map(forConsole) } }),
  };
}

export const previewRemoval = (request: RemovalRequest) =>
  previewWithHazardsConfirmed<Preview>("preview-removal", request, (preview) => preview);

export const previewRollback = (request: ReleaseRollbackRequest) =>
  previewWithHazardsConfirmed<RollbackPreview>("preview-rollback", request, ({ preview }) => preview);

export const readReleaseLog = (request: ReleaseRequest) => queryDeployApi<ReleaseLog>("release-log", request);

/** Returns the request fields that confirm a preview: its digest and the IDs of its hazards. */
export const confirmationFieldsOf = (preview: Preview) => ({ digest: preview.digest, allow: hazardIdsOf(preview) });

export const applyFiles = async (request: DeployRequest, onEvents: (events: readonly ApplyEvent[]) => void) =>
  startAndFollowRun("apply", bodyOf(request), onEvents);

/** Parses the value under `key` in the Secret as JSON. Returns undefined if the value is missing or malformed. */
export function parseSavedJson({ data }: ConfigObject, key: string): unknown {
  try {
    return JSON.parse(decodeValue("Secret", data?.[key] ?? "") ?? "");
  } catch {
    return undefined;
  }
}

export const findSavedApp = (app: AppRequest) => queryDeployApi<SavedApp>("saved", app);

export async function readSavedRequest(namespace: string, name: string): Promise<DeployRequest> {
  const { request } = await findSavedApp({ namespace, name });
  if (request === undefined) throw new Error(strings.file.savedFilesUnreadable(name));
  return request;
}

export const templatePath = (name: string) => `${templatesPath}?name=${encodeURIComponent(name)}`;

/** Returns the files of the current version of the template that `files` came from. */
export async function readNewerTemplate(files: DeployRequest["files"]): Promise<DeployRequest["files"]> {
  const name = templateFileOf(files)?.name ?? "";
  const template = (await fetchJson<TemplateList>(templatePath(name))).items.find((one) => one.name === name);
  if (template?.files === undefined) throw new Error(strings.file.noTemplate);
  return movedToTemplate(files, template.files).files;
}

/** Returns why the files cannot be deployed, or undefined if they can. */
export const problemOf = ({ preview, problem = "" }: PreviewResponse): string | undefined =>
  preview === undefined ? problem : preview.problems.join("\n") || undefined;
