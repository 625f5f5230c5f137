/**
 * Display text for Git sources (repositories that Wherry deploys from), shared by the CLI and the web console. This
 * file has no runtime imports, to keep the console's bundle small.
 */
import type { Source, SourceObject, SourceState } from "./source.ts";

export const shortCommit = ({ id }: { readonly id: string }): string => id.slice(0, 7);

export type StateText = SourceState | "Building" | "Waiting" | "Progressing" | "Degraded" | "RolledBack";

/** Returns the state to display. It refines "Syncing" and "Failed" into more specific states. */
export function stateText({ state, revision, status }: Pick<Source, "state" | "revision" | "status">): StateText {
  if (state === "Syncing" && status.build?.state === "running") return "Building";
  if (state === "Syncing") return status.revision === revision && !status.applying ? "Progressing" : state;
  if (state !== "Failed") return state;
  const reason = status.error?.reason;
  return reason === "NeedsApproval" ? "Waiting" : reason === "Degraded" || reason === "RolledBack" ? reason : state;
}

/** Formats an object as "deployment/web", followed by its namespace if that differs from the source's namespace. */
export function issueText(
  { object, message }: { readonly object: SourceObject; readonly message: string },
  { deployment }: { readonly deployment?: { readonly type: string } | undefined },
  sourceNamespace: string,
): string {
  const isService = deployment?.type === "compose" && object.kind !== "Ingress";
  return `${isService ? `service ${object.name}` : objectText(object, sourceNamespace)}: ${message}`;
}

export function objectText({ kind, name, namespace }: SourceObject, sourceNamespace: string): string {
  const where = namespace === undefined || namespace === sourceNamespace ? "" : ` -n ${namespace}`;
  return `${kind.toLowerCase()}/${name}${where}`;
}

/**
 * Derives a source's default name from its URL: "shop" for "https://example.com/team/Shop.git". Returns "" if the URL
 * does not end in a usable name.
 */
export function nameFromUrl(url: string): string {
  const [last = ""] = /[^/:]*$/.exec(url.replace(/\/?(\.git)?\/?$/, "")) ?? [];
  return last
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, "-")
    .slice(0, 63)
    .replace(/^-|-$/g, "");
}
