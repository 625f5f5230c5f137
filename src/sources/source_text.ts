/** Text that the CLI and the console both show. This file has no runtime imports, to keep the console small. */
import type { SourceObject } from "./source.ts";

export const shortCommit = ({ id }: { readonly id: string }): string => id.slice(0, 7);

/** "deployment/web", followed by the object's namespace if that is not the source's. */
export function objectText({ kind, name, namespace }: SourceObject, sourceNamespace: string): string {
  const where = namespace === undefined || namespace === sourceNamespace ? "" : ` -n ${namespace}`;
  return `${kind.toLowerCase()}/${name}${where}`;
}

/** The default name of a source: "shop" for "https://example.com/team/Shop.git". Empty if there is none. */
export function nameFromUrl(url: string): string {
  const [last = ""] = /[^/:]*$/.exec(url.replace(/\/?(\.git)?\/?$/, "")) ?? [];
  return last
    .toLowerCase()
    .replace(/[^a-z0-9]+/g, "-")
    .slice(0, 63)
    .replace(/^-|-$/g, "");
}
