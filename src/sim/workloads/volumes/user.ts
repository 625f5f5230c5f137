/** Simulates an administrator who runs `wherry` commands and parses their output, for the randomized volume tests. */
import { z } from "zod";
import type { CommandResult } from "../../command_line.ts";
import type { VolumeTestCluster } from "./cluster.ts";
import { namespace } from "./shop.ts";
import type { Violations } from "./violations.ts";

const commandTimeoutMs = 15 * 60_000;

const VolumeRow = z.object({
  name: z.string(),
  claim: z.string().optional(),
  phase: z.string(),
  node: z.string().optional(),
  lastGoodBackup: z.string().optional(),
  replication: z
    .object({
      state: z.string(),
      standby: z.string().optional(),
      reason: z.string().optional(),
      copyAgeSeconds: z.number().optional(),
    })
    .optional(),
  // A lock that keeps pods off the volume while its data is moved or replaced.
  hold: z.object({ message: z.string() }).optional(),
});
export type VolumeRow = z.infer<typeof VolumeRow>;

const Deletion = z.object({
  id: z.string(),
  kind: z.string(),
  name: z.string(),
  reason: z.string(),
  deletedAt: z.string(),
  volumes: z.array(z.object({ nodeName: z.string(), path: z.string() })),
});
export type Deletion = z.infer<typeof Deletion>;

const Copy = z.object({
  node: z.string(),
  kind: z.string(),
  epoch: z.number().optional(),
  snapshot: z.string().optional(),
  ageMs: z.number().optional(),
});
const Snapshot = z.object({ name: z.string(), nodeName: z.string(), path: z.string() });
/**
 * `last` is the time of the last successful backup. `tried` is the time of the last attempt, and is set only if that
 * attempt failed.
 */
const ScheduleState = z.object({ last: z.string().optional(), tried: z.string().optional() });

const outputSchemas = {
  volumes: z.object({ items: z.array(VolumeRow) }),
  trash: z.object({ items: z.array(Deletion) }),
  copies: z.object({ copies: z.array(Copy) }),
  snapshots: z.object({ snapshots: z.array(Snapshot) }),
  schedule: z.object({ data: ScheduleState }),
};

export interface RunOptions {
  readonly input?: string;
  readonly killAfterMs?: number | undefined;
  /** A node to avoid. The command runs there only if no other node is up. */
  readonly avoid?: string | undefined;
}

export const outputOf = ({ stdout, stderr }: CommandResult): string => `${stderr}${stdout}`.trim();

export class User {
  /** The commands that were run with `runAndRecord`, and their results. */
  readonly transcript: string[] = [];
  readonly #cluster: VolumeTestCluster;
  readonly #violations: Violations;

  constructor(cluster: VolumeTestCluster, violations: Violations) {
    this.#cluster = cluster;
    this.#violations = violations;
  }

  /** Runs a command. `line` is split into arguments at spaces, except inside single quotes. */
  async run(line: string, options: RunOptions = {}): Promise<CommandResult> {
    const argv = [...line.matchAll(/'([^']*)'|\S+/g)].map(([arg, quoted]) => quoted ?? arg);
    const result = await this.#cluster.wherry(argv, {
      ...options,
      killAfterMs: options.killAfterMs ?? commandTimeoutMs,
    });
    if (result.code === 137 && options.killAfterMs === undefined)
      this.#violations.report("command-hangs", `wherry ${line}: ${outputOf(result)}`);
    return result;
  }

  /** Runs a command and adds it to the transcript. */
  async runAndRecord(line: string, options: RunOptions = {}): Promise<CommandResult> {
    const result = await this.run(line, options);
    const output = outputOf(result).split("\n").filter(Boolean);
    this.transcript.push(`    $ wherry ${line} (exit code ${result.code})`, ...output.map((each) => `      ${each}`));
    return result;
  }

  /** Runs a command that must succeed, and reports a violation if it fails. */
  async runOrReport(line: string, options: RunOptions = {}): Promise<void> {
    const result = await this.run(line, options);
    if (result.code !== 0) this.#violations.report("command-fails", `wherry ${line}: ${outputOf(result)}`);
  }

  /**
   * Returns the bound volumes of the application's namespace. Like the other list methods, it returns undefined if the
   * command fails.
   */
  async volumes(): Promise<VolumeRow[] | undefined> {
    const report = await this.#json(`volume list -n ${namespace}`, outputSchemas.volumes);
    return report?.items.filter(({ phase }) => phase !== "Released");
  }

  async trash(): Promise<Deletion[] | undefined> {
    return (await this.#json(`undelete --list -n ${namespace}`, outputSchemas.trash))?.items;
  }

  async copies(claim: string) {
    return (await this.#json(`volume copies ${claim} -n ${namespace}`, outputSchemas.copies))?.copies;
  }

  async snapshots(claim: string) {
    return (await this.#json(`volume snapshot list ${claim} -n ${namespace}`, outputSchemas.snapshots))?.snapshots;
  }

  /** Returns the start time of the last scheduled backup that succeeded or failed, or 0 if there is none. */
  async lastBackupAttemptMs(): Promise<number> {
    const state = (await this.#json("get configmap wherry-backup -n kube-system", outputSchemas.schedule))?.data;
    return Date.parse(state?.tried ?? state?.last ?? "") || 0;
  }

  async #json<T>(line: string, schema: z.ZodType<T>): Promise<T | undefined> {
    const { code, stdout } = await this.run(`${line} -o json`);
    return code === 0 ? schema.parse(JSON.parse(stdout)) : undefined;
  }
}
