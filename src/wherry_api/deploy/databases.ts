/** How a Compose project's objects show its databases. See apps/deploy/databases/DESIGN.md. */
import * as z from "zod/mini";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { fieldOf } from "../../lib/record.ts";
import type { ExactImage } from "./exact_images.ts";

export type Engine = "postgres" | "mariadb" | "redis";
const engines: readonly Engine[] = ["postgres", "mariadb", "redis"];

/** Recognizes an official image by its name, in any registry. */
export function engineOf(image: unknown): Engine | undefined {
  // The planner reads manifests before the API server has validated them.
  if (typeof image !== "string") return undefined;
  const name = image.replace(/^[^@]*\//, "").replace(/[:@].*/, "");
  return engines.find((engine) => engine === name);
}

const debianReleases: Readonly<Record<string, string>> = {
  10: "buster",
  11: "bullseye",
  12: "bookworm",
  13: "trixie",
  14: "forky",
};

/** Reads an image's variables, which are NAME=VALUE. On Debian, the version is a package's, such as 17.6-1.pgdg13+1. */
export function postgresOfImage(variables: readonly string[]): ExactImage["postgres"] {
  const variable = (name: string) => variables.findLast((one) => one.startsWith(`${name}=`))?.slice(name.length + 1);
  const [major, version] = [Number.parseInt(variable("PG_MAJOR") ?? "", 10), variable("PG_VERSION")];
  if (!Number.isSafeInteger(major) || version === undefined) return undefined;
  const debian = /pgdg(\d\d)/.exec(version)?.[1];
  return { major, distribution: debian === undefined ? "alpine" : (debianReleases[debian] ?? `debian${debian}`) };
}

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
