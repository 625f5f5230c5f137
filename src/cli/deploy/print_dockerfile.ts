/** Prints the Dockerfile that a deploy of a directory without one would use. */
import { posix } from "node:path";
import { generateFor } from "../../apps/load/read/source_code.ts";
import { mergeSettings } from "../../apps/model/settings/schema.ts";
import { describeError } from "../../env/log.ts";
import type { Cli } from "../cli.ts";
import { printableLines } from "../output/printable_lines.ts";
import { detectSourceCode, settingsOfDirectory } from "./detect.ts";
import type { DeployRequest } from "./settings.ts";

/** Ignores an existing Dockerfile, because `> Dockerfile` creates one before the command starts. Needs no cluster. */
export async function printDockerfile(cli: Cli, request: DeployRequest): Promise<void> {
  let unknown: string | undefined;
  const saved = await settingsOfDirectory(cli, request).catch((error: unknown) => {
    unknown = describeError(error).split("\n")[0];
    return undefined;
  });
  const files = request.files ?? (saved?.detected && saved.files);
  const { code, ...input } = await detectSourceCode(cli, request.directory, files);
  const settings = { ...mergeSettings(saved, request.change, "dockerfile"), detected: saved?.detected };
  await cli.env.terminal.write(generateFor({ ...settings, ...input }, code).dockerfile);
  const hasProcfile = input.files.has(posix.join(code.directory, "Procfile"));
  if (unknown !== undefined)
    await cli.warn(printableLines(`note: the settings of a deployed app are not applied: ${unknown}`));
  await cli.warn(
    `To change it, save it as Dockerfile, and run: wherry deploy${files ? " -f Dockerfile" : ""}${hasProcfile ? " --procfile" : ""}`,
  );
}
