/** Has the server put an app into the trash, before a permanent removal deletes anything. */
import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import { type TrashAppRequest, trashAppPath } from "../../../wherry_api/storage/app_trash.ts";
import type { DeployContext } from "../../model/api/context.ts";

/**
 * Returns whether the app is in the trash. A server of 0.6.0, a quota or an admission policy cannot block the removal.
 * Any other failure throws, so that nothing is deleted.
 */
export async function trashApp({ api }: DeployContext, body: TrashAppRequest): Promise<boolean> {
  const result = await api.json({ method: "POST", path: trashAppPath, body }).catch((error: unknown) => {
    if (!(error instanceof StatusError && [400, 403, 404, 422].includes(error.code))) throw error;
  });
  return fieldOf(result, "isKept") === true;
}

export const trashedAppNote = ({ name, namespace }: Pick<TrashAppRequest, "name" | "namespace">) =>
  noteOf`AppInTrash: the app is in the trash with its volumes, variables and releases. To get it back, run: ${wherryCommand(["undelete", "app", name], namespace)}`;

export const untrashedAppNote = noteOf`AppNotInTrash: the trash does not keep the app's variables and releases, so they cannot be brought back`;
