/** `wherry files --restore`: shows the server's plan, asks what it leaves open, and runs it. */
import { posix } from "node:path";
import { visibleText } from "../../apps/check/outside_data/advice.ts";
import { readLines } from "../../client/rest/watch.ts";
import { rfc3339 } from "../../env/clock.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { readRun } from "../../wherry_api/deploy/database_import.ts";
import { type FilesTarget, filesRequest } from "../../wherry_api/storage/app_files_api.ts";
import {
  ContainerPath,
  type Decision,
  type Move,
  type PlannedPath,
  RestorePlan,
  type Version,
} from "../../wherry_api/storage/restore_files_api.ts";
import type { Cli } from "../cli.ts";
import { ExitError, UsageError } from "../errors.ts";
import { ask } from "../settings/hazard_prompt.ts";
import { earlierHint, rethrowPlainly } from "./select.ts";

export interface RestoreFlags {
  readonly from?: readonly string[];
  readonly move?: readonly string[];
  readonly yes?: boolean;
  readonly dryRun?: boolean;
}

function parseMove(text: string): Move {
  const [from = "", to = "", ...rest] = text.split(/=(?=\/)/).map((path) => posix.normalize(path).replace(/\/$/, ""));
  if (rest.length === 0 && [from, to].every((path) => ContainerPath.safeParse(path).success)) return { from, to };
  throw new UsageError(
    `--move ${visibleText(text)} needs two absolute paths, such as /app/db.sqlite3=/data/db.sqlite3`,
  );
}

const versionText = ({ bytes, modifiedMs }: Version) => `${formatBytes(bytes)}, changed ${rfc3339(modifiedMs)}`;

const describe = (paths: readonly PlannedPath[], limit = 10): string[] => [
  ...paths
    .slice(0, limit)
    .flatMap(({ service, path, copies, existing }) => [
      visibleText(`${path} of ${service}`),
      ...copies.map(
        (copy) =>
          `  container ${copy.container}: ${versionText(copy)}${copy.isFromStart ? ", unchanged since its start" : ""}`,
      ),
      ...(existing ? [`  now in the volume: ${versionText(existing)}`] : []),
    ]),
  ...(paths.length > limit ? [`and ${paths.length - limit} more. --dry-run lists them`] : []),
];

/** Without a terminal, a question that the flags do not answer is an error. */
async function decideAll(
  { env: { terminal } }: Cli,
  { paths, omissions }: RestorePlan,
  { from = [], yes }: RestoreFlags,
) {
  const answer = async (about: readonly PlannedPath[], problem: string, question: string, flag: string) => {
    // The right copy may be on a server that has not answered.
    const warnings = omissions.flatMap(({ text, isFailure }) => (isFailure ? visibleText(`warning: ${text}`) : []));
    const details = [...describe(about), ...warnings].join("\n");
    if (terminal.inputIsTerminal) return (await ask(terminal, `${details}\n${problem}.\n${question} `)).trim();
    throw new Error(`nothing was changed:\n${details}\n${problem}. ${flag}`);
  };
  const containersOf = ({ copies }: PlannedPath) => copies.map(({ container }) => container);
  const matching = (one: PlannedPath, prefix: string) =>
    containersOf(one).filter((id) => prefix && id.startsWith(prefix));
  const chosen = new Map(paths.map((one) => [one, from.flatMap((prefix) => matching(one, prefix))[0]]));
  const open = paths.filter((one) => one.needsChoice && chosen.get(one) === undefined);
  for (const group of Map.groupBy(open, (one) => containersOf(one).join()).values()) {
    const problem = "These copies differ. After a crash or a deploy, the newest database is often the empty one";
    const typed = await answer(group, problem, "Restore from which container?", "Choose one with --from CONTAINER");
    const [id, other] = group.slice(0, 1).flatMap((one) => matching(one, typed));
    if (id === undefined || other !== undefined)
      throw new Error(`nothing was changed${typed === "" ? "" : ": that is not one of the containers"}`);
    for (const one of group) chosen.set(one, id);
  }
  const decided = paths.flatMap((one) => {
    const copy = one.copies.find(({ container }) => container === chosen.get(one)) ?? one.copies[0];
    return copy
      ? { ...one, copies: [copy], container: copy.container, replaces: !!one.existing && !copy.isInVolume }
      : [];
  });
  const replaced = decided.filter(({ replaces }) => replaces);
  let wanted = decided;
  if (replaced.length > 0 && !yes) {
    const problem = "This replaces what is in the volume now. The replaced files are kept with the saved ones";
    const rest = decided.filter(({ replaces }) => !replaces);
    const question = rest.length > 0 ? "Go ahead, or keep these and copy only the rest? [y/k/N]" : "Go ahead? [y/N]";
    const typed = await answer(replaced, problem, question, "To confirm, add --yes");
    if (rest.length > 0 && /^k(eep)?$/i.test(typed)) wanted = rest;
    else if (!/^y(es)?$/i.test(typed)) throw new Error("nothing was changed");
  }
  return wanted.flatMap(({ service, path, container, replaces, needsChoice }): Decision[] =>
    replaces || needsChoice ? [{ service, path, container, replaces }] : [],
  );
}

export async function restoreFiles(cli: Cli, target: FilesTarget, flags: RestoreFlags): Promise<void> {
  const request = { moves: (flags.move ?? []).map(parseMove), from: flags.from ?? [] };
  const { api } = await cli.session();
  const show = (type: string, text: string) =>
    type === "progress" ? cli.print(visibleText(text)) : cli.warn(visibleText(`${type}: ${text}`));
  const planned = api.json({ ...filesRequest("plan-restore", target), body: request }).catch(rethrowPlainly);
  const plan = RestorePlan.parse(await planned);
  const { paths, omissions, hasData } = plan;
  if (!hasData && paths.length + omissions.length === 0)
    throw new Error(`${target.app} has no saved data${target.includesEarlier ? "" : earlierHint}`);
  if (paths.length === 0 || flags.dryRun) {
    const isFailed = omissions.some(({ isFailure }) => isFailure || paths.length === 0);
    if (paths.length > 0) await cli.print(["would restore:", ...describe(paths, paths.length)].join("\n"));
    else if (!isFailed) await cli.print(`nothing is left to restore into the volumes of ${target.app}`);
    for (const { text, isFailure } of omissions) await show(isFailure || paths.length === 0 ? "error" : "note", text);
    if (isFailed) throw new ExitError(1);
    return;
  }
  const body = { ...request, decisions: await decideAll(cli, plan, flags) };
  const ifInterrupted = `the server starts ${target.app} again by itself. To restore the rest, run this command again`;
  const forget = cli.env.onInterrupt?.(() => [ifInterrupted]);
  try {
    const events = await api.stream({ ...filesRequest("restore", target), body }).catch(rethrowPlainly);
    if (!(await readRun(readLines(events), show, `the connection was lost, but ${ifInterrupted}`)))
      throw new ExitError(1);
  } finally {
    forget?.();
  }
}
