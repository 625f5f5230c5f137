import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { Release } from "../../model/releases/release.ts";
import type { StoredFile } from "../../model/settings/definition.ts";
import { readSavedRelease } from "../../model/settings/stored_definition.ts";
import type { DeployRequest } from "../protocol/protocol.ts";
import { findSavedApp } from "./load_request.ts";

const isSameFile = (a: StoredFile, b: StoredFile) => a.path === b.path && a.text === b.text && a.base64 === b.base64;

/** An edit of saved files keeps their commit. If it changes a file, the release has uncommitted files. */
export async function readKeptCommit(api: RestClient, { saved, files }: DeployRequest): Promise<Release["commit"]> {
  if (saved === undefined) return undefined;
  const { id, definition } = await findSavedApp(api, saved);
  const commit = (await readSavedRelease(api, id))?.commit;
  if (commit === undefined || definition === undefined) return undefined;
  const isUnedited =
    files.length === definition.files.length &&
    files.every((file) => definition.files.some((one) => isSameFile(one, file)));
  return isUnedited ? commit : { ...commit, hasUncommittedFiles: true };
}
