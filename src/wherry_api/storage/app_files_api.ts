/** The route for the files outside an app's volumes. See "Asking" in data/files/DESIGN.md. */
import * as z from "zod/mini";
import { DataPlace, FileSet } from "./app_files.ts";

export const filesPath = "/wherry/v1/files";

export type FilesAction = "summary" | "list" | "read" | "plan-restore" | "restore" | "dismiss" | "fill";

export interface FilesTarget {
  readonly namespace: string;
  readonly app: string;
  /** Whether earlier apps of that name count too. Only for a user who may open a shell in every namespace. */
  readonly includesEarlier?: boolean | undefined;
}

/** Only `summary` can do without an app. It then covers every app that the caller may see. */
export function filesRequest(
  action: FilesAction,
  { namespace, app, includesEarlier }: Partial<FilesTarget>,
  parameters: Readonly<Record<string, string | number | boolean>> = {},
) {
  const query = Object.entries({ namespace, app, includesEarlier, ...parameters }).flatMap(
    ([name, value]): [string, string][] => (value === undefined ? [] : [[name, String(value)]]),
  );
  return { method: action === "summary" ? "GET" : "POST", path: `${filesPath}/${action}`, query } as const;
}

/** A node whose files are missing from an answer. */
export const SilentNode = z.object({
  node: z.string(),
  /** Always false. A client of 0.6.0 requires the field. */
  isEarlierRelease: z.boolean(),
  message: z.string(),
});
export type SilentNode = z.infer<typeof SilentNode>;

/** The answer to `list`. */
export const FileListing = z.object({
  sets: z.array(FileSet),
  silentNodes: z.array(SilentNode),
  dismissed: z.optional(z.array(z.string())),
});
export type FileListing = z.infer<typeof FileListing>;

/** One place of a service, running or saved. The sizes are the sums of its `containers`. */
export const OutsideData = z.extend(DataPlace, {
  service: z.string(),
  containers: z.number(),
  isRunning: z.boolean(),
  /** Whether a stopped container has it, and its service would get it back at its next start. */
  isWaiting: z.optional(z.boolean()),
  /** When the first of its saved copies expires. */
  expiresMs: z.optional(z.number()),
  isDismissed: z.boolean(),
});
export type OutsideData = z.infer<typeof OutsideData>;

/** What an owner is told. The texts contain names that a container chose, without control characters. */
export const DataNotice = z.object({
  code: z.enum(["DataOutsideVolumes", "DataBesideCode", "DataToRestore", "DataNotSaved", "DataAtRisk"]),
  /** The paths whose dismissal ends the notice. */
  paths: z.array(z.string()),
  text: z.string(),
  /** A sentence that introduces `command`. */
  advice: z.string(),
  /** One command, or the lines for a Compose file. */
  command: z.string(),
});
export type DataNotice = z.infer<typeof DataNotice>;

/** A service that has changed files, which a restart puts back. */
export const ChangedService = z.object({
  service: z.string(),
  nodes: z.array(z.string()),
  /** Why some of its data would not be saved. */
  loss: z.optional(z.string()),
  /** The changed files that are not data, or their directory if it has many. */
  otherPaths: z.array(z.string()),
});
export type ChangedService = z.infer<typeof ChangedService>;

export const AppData = z.object({
  name: z.string(),
  namespace: z.string(),
  isDockerfileApp: z.boolean(),
  /** Whether only the cluster has the app's files, as for a template. */
  hasOnlySavedFiles: z.boolean(),
  /** Without what is restored, or is dismissed and has a volume. */
  data: z.array(OutsideData),
  /** After a new look: other files, which matter if a deploy gives them a volume. They count as dismissed. */
  otherFiles: z.optional(z.array(OutsideData)),
  notices: z.array(DataNotice),
  /** Where a restore can put the saved databases that lay beside the code. */
  moves: z.optional(z.array(z.object({ from: z.string(), to: z.string() }))),
  /** Only with the parameter `forChange`, like `isLooking`. */
  changed: z.optional(z.array(ChangedService)),
  /** Whether a node has answered before its new scan had ended. */
  isLooking: z.optional(z.boolean()),
});
export type AppData = z.infer<typeof AppData>;

/** The answer to `summary`. It has only the apps with such files or a notice. */
export const FilesSummary = z.object({
  apps: z.array(AppData),
  /** The nodes whose storage driver lets Wherry keep nothing. */
  unsupported: z.array(z.object({ node: z.string(), message: z.string() })),
  silentNodes: z.array(SilentNode),
  /** Whether a stopped container has data that is not restored, even if it is dismissed. */
  hasSavedData: z.optional(z.boolean()),
  /** With the parameter `includesEarlier`, for an administrator: whether a removed app of that name left data. */
  hasEarlierData: z.optional(z.boolean()),
  /** The answering server's `--trash-retention`. */
  retentionMs: z.number(),
});
export type FilesSummary = z.infer<typeof FilesSummary>;

/** Whether `path` is `directory`, or below it. */
export const isWithin = (path: string, directory: string): boolean =>
  path === directory || path.startsWith(directory.replace(/\/?$/, "/"));
