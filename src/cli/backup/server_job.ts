/** Follows a backup or a restore that a server runs. */

import { BackupError } from "../../data/backup/backup_error.ts";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { type DataJob, dataPath } from "../../wherry_api/storage/data_api.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";

const pollMs = 1000;
/** The server may restart or be unreachable for this long while its job is followed. */
const silenceLimitMs = 2 * 60_000;

/** Prints the job's lines until it ends, and returns whether it has succeeded. */
export function followJob(cli: Cli, job: DataJob): Promise<boolean> {
  const stopListening = cli.env.onInterrupt?.(() => [`the ${job.kind} goes on, on ${job.server}`]);
  return follow(cli, job).finally(stopListening);
}

export async function backUpOnServer(cli: Cli): Promise<boolean> {
  const { api } = await cli.session();
  // Safe cast: the server has built the response from that type.
  const job = (await api.json({ method: "POST", path: `${dataPath}/backups`, body: {} })) as DataJob;
  await cli.warn(printable(`Backing up ${job.subject}, on ${job.server}`));
  return followJob(cli, job);
}

async function follow(cli: Cli, started: DataJob): Promise<boolean> {
  const { api } = await cli.session();
  const { clock } = cli.env;
  const unknown = `The ${started.kind} may still be running: see Data, Backups in the console`;
  let job = started;
  let shownLines = 0;
  let answeredMs = clock.monotonicMs();
  for (;;) {
    // The server drops the oldest lines of a long job.
    for (const { text, isWarning } of job.lines.slice(Math.max(0, shownLines - job.omittedLines)))
      await (isWarning ? cli.warn : cli.print)(printable(text));
    shownLines = job.omittedLines + job.lines.length;
    if (job.state !== "running") break;
    await sleep(clock, pollMs);
    const jobs = await api.json({ method: "GET", path: `${dataPath}/jobs` }).catch((error: unknown) => {
      if (clock.monotonicMs() - answeredMs < silenceLimitMs) return undefined;
      throw new BackupError(`the server does not answer: ${describeError(error)}. ${unknown}`);
    });
    if (jobs === undefined) continue;
    answeredMs = clock.monotonicMs();
    // Safe cast: the server has built the response from that type.
    const found = (jobs as { items: DataJob[] }).items.find(({ id }) => id === started.id);
    if (found === undefined)
      throw new BackupError(`another ${job.kind} has started, so the result of this one is unknown: see wherry status`);
    job = found;
  }
  if (job.state === "interrupted")
    throw new BackupError(`${job.server} stopped during the ${job.kind}: run this command again`);
  if (job.state === "failed") throw new BackupError(job.error ?? `the ${job.kind} has failed`);
  return job.state === "succeeded";
}
