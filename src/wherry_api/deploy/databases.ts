/** How a Compose project's objects show its databases. See apps/apply/databases/DESIGN.md. */
import * as z from "zod/mini";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { fieldOf, listAt } from "../../lib/record.ts";

/** A major upgrade copies the claim NAME to NAME-pg18, or NAME-pg18-2 if that is taken. */
export const withoutUpgradeSuffix = (claim: string): string => claim.replace(/-pg\d+(-\d+)?$/, "");

/** On the Deployment of a PostgreSQL with `--continuous-backup`. Its container then has `archiveArgs`. */
export const continuousBackupAnnotation = "wherry.io/continuous-backup";

export const hasContinuousBackupMark = (object: unknown): boolean =>
  fieldOf(object, "metadata", "annotations", continuousBackupAnnotation) === "true";

/** They do nothing until a node installs the script. Editing them restarts every database that has them. */
export const archiveArgs: readonly string[] = [
  ...["-c", "archive_mode=on"],
  ...["-c", "archive_command=test ! -e wherry_wal/archive || bash wherry_wal/archive %p %f"],
];

/** Whether this is the container that has continuous backups. */
export const hasArchiveArgs = (container: unknown): boolean =>
  archiveArgs.every((one) => listAt(container, "args").includes(one));

/**
 * On the Deployment of a database, while its app is kept from writing. The value is a `Pause` in JSON. It also marks
 * the pod and the new claim of an upgrade.
 */
export const pauseAnnotation = "wherry.io/database-pause";

const common = {
  id: z.string(),
  state: z.enum(["preparing", "committed", "undoing"]),
  /** The workloads that the pause stops, as KIND/NAME. */
  stops: z.array(z.string()),
};

export const Pause = z.union([
  z.object({
    ...common,
    type: z.literal("upgrade"),
    job: z.string(),
    /** Set if the claim goes to the trash after the commit. */
    oldClaim: z.optional(z.string()),
    newClaim: z.optional(z.string()),
  }),
  z.object({ ...common, type: z.literal("import"), database: z.string() }),
]);
export type Pause = z.infer<typeof Pause>;

export function pauseOf(deployment: unknown): Pause | undefined {
  const text = fieldOf(deployment, "metadata", "annotations", pauseAnnotation);
  // Any editor can write it.
  return typeof text === "string" ? tryParseJsonAs(Pause, text) : undefined;
}
