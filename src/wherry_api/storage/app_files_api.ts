/** The route for the files outside an app's volumes. See "Asking" in data/files/DESIGN.md. */
import * as z from "zod/mini";
import { FileSet } from "./app_files.ts";

export const filesPath = "/wherry/v1/files";

export type FilesAction = "summary" | "list" | "read" | "dismiss";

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
  return { method: "POST", path: `${filesPath}/${action}`, query } as const;
}

/** A node whose files are missing from an answer. */
export const SilentNode = z.object({
  node: z.string(),
  /** Such a node has saved nothing, so nothing is missing. */
  isEarlierRelease: z.boolean(),
  message: z.string(),
});
export type SilentNode = z.infer<typeof SilentNode>;

/** The answer to `list`. */
export const FileListing = z.object({ sets: z.array(FileSet), silentNodes: z.array(SilentNode) });
export type FileListing = z.infer<typeof FileListing>;
