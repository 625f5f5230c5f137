/** `wherry files --dismiss` and `--undismiss`. */
import { posix } from "node:path";
import { visibleText } from "../../apps/check/outside_data/advice.ts";
import { appCommand } from "../../health/diagnosis/command_text.ts";
import { type FilesTarget, filesRequest, isWithin } from "../../wherry_api/storage/app_files_api.ts";
import type { Cli } from "../cli.ts";
import { readOutsideData } from "../status/outside_data.ts";
import { rethrowPlainly } from "./select.ts";

export async function dismissPath(cli: Cli, target: FilesTarget, path: string, isUndo: boolean): Promise<void> {
  const app = { name: target.app, namespace: target.namespace };
  const { api } = await cli.session();
  const { data = [] } = (await readOutsideData(cli, target, { isFresh: true }))?.apps[0] ?? {};
  await api.json(filesRequest("dismiss", target, { path, isUndo })).catch(rethrowPlainly);
  if (isUndo) return cli.print(visibleText(`Wherry warns about data in ${path} again`));
  const around = data.find((one) => !one.isDismissed && posix.resolve(path).startsWith(`${one.path}/`));
  const undo = appCommand("files", app, "--undismiss", path);
  await cli.print(visibleText(`Dismissed ${path}. Its files are still saved. To undo this, run: ${undo}`));
  if (around !== undefined)
    await cli.warn(visibleText(`note: the warning about ${around.path} stays, unless you dismiss that path`));
  else if (!data.some((one) => isWithin(one.path, posix.resolve(path))))
    await cli.warn(visibleText(`note: no warning was about ${path}`));
}
