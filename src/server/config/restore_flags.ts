/** The flags of `wherry up` that restore a backup before the first start. */
import { z } from "zod";
import { restoredSettingsFile } from "../../data/backup/restored_settings.ts";
import type { Disk } from "../../env/disk.ts";
import { agentFlagSchema } from "./agent_flags.ts";
import { absolutePathSchema, ConfigError, type Setting, stringList } from "./settings.ts";

export const restoreFlags: readonly Setting[] = [
  {
    name: "restore",
    value: "SOURCE",
    help: "Restore the cluster with its volumes and images from this backup file, directory or s3://BUCKET/PREFIX. It has no effect on later starts",
  },
  {
    name: "restore-at",
    value: "TIME",
    help: "Restore the last backup up to this time, date or age",
    defaultDescription: "the newest",
  },
  {
    name: "restore-passphrase-file",
    value: "FILE",
    help: "File with the backup's passphrase",
    defaultDescription: "$WHERRY_BACKUP_PASSPHRASE, or a prompt",
  },
  { name: "restore-identity", value: "FILE", help: "File with the backup's age private key" },
  {
    name: "restore-map-node",
    value: "OLD=NEW",
    help: "Restore the volumes of node OLD onto node NEW, which may join later",
    defaultDescription: "this node",
  },
  {
    name: "restore-practice",
    value: "",
    help: "Start the restored cluster in quarantine, because the original goes on",
  },
];

export const restoreFlagShapes = {
  restore: z
    .string()
    .regex(/^(\/|s3:\/\/)/, "must be an absolute path or s3://BUCKET/PREFIX")
    .optional(),
  "restore-at": z.string().optional(),
  "restore-passphrase-file": absolutePathSchema.optional(),
  "restore-identity": absolutePathSchema.optional(),
  "restore-map-node": stringList.optional(),
  "restore-practice": agentFlagSchema,
};

const FlagValues = z.object(restoreFlagShapes);

/**
 * Returns the arguments for `wherry restore`, or undefined without `--restore`. Throws ConfigError if another restore
 * flag is set without `--restore`.
 */
export function restoreArgumentsOf(
  values: z.infer<typeof FlagValues>,
  sourceOf: (name: string) => string,
): string[] | undefined {
  const options = ["at", "passphrase-file", "identity", "map-node"] as const;
  const givenOptions = options.filter((name) => values[`restore-${name}`] !== undefined);
  const practice = values["restore-practice"] ? ["--practice"] : [];
  if (values.restore !== undefined)
    return [values.restore, ...givenOptions.map((name) => `--${name}=${values[`restore-${name}`]}`), ...practice];
  if (practice.length > 0) throw new ConfigError(`${sourceOf("restore-practice")} requires --restore`);
  if (givenOptions.length > 0) throw new ConfigError(`${sourceOf(`restore-${givenOptions[0]}`)} requires --restore`);
  return undefined;
}

/** The network settings of the cluster that was restored into `dataDir`. They replace the built-in defaults. */
export async function readRestoredSettings(disk: Disk, dataDir: string): Promise<Record<string, string> | undefined> {
  const path = `${dataDir}/${restoredSettingsFile}`;
  if (!(await disk.exists(path))) return undefined;
  const text = new TextDecoder().decode(await disk.readFile(path));
  try {
    return z.record(z.string(), z.string()).parse(JSON.parse(text));
  } catch (cause) {
    throw new ConfigError(`${path} is damaged: delete it, and give the cluster's network flags to wherry up`, {
      cause,
    });
  }
}
