/** Which field manager last set which fields, and when, according to managedFields. Pure. */
import type { ObjectMeta } from "../../../kinds/meta/meta.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";

export interface Changed {
  /** "Deployment web". */
  readonly object: string;
  /** A program; the console adds its user's name. */
  readonly by: string;
  /** Absent: a change by `scale` has no time. */
  readonly at: string | undefined;
  readonly fields: readonly string[];
}

export interface Managed {
  readonly kind: string;
  readonly metadata: DeepReadonly<ObjectMeta>;
}

/** What the cluster and kubectl note for themselves. */
const bookkeeping =
  /^status\b|last-applied-configuration|deployment\.kubernetes\.io\/|\.kubernetes\.io\/(bind|bound|storage-prov|selected)/;

/** The latest first. */
export function changesOf(objects: readonly Managed[]): Changed[] {
  return objects
    .flatMap(({ kind, metadata }) =>
      (metadata.managedFields ?? []).map(({ manager = "", time, fieldsV1 }) => ({
        object: `${kind} ${metadata.name}`,
        by: manager,
        at: time ?? undefined,
        fields: fieldsOf(fieldsV1, "")
          .filter((field) => !bookkeeping.test(field))
          .map((field) => field.replace(/^spec\.(template\.spec\.)?/, "")),
      })),
    )
    .filter(({ fields }) => fields.length > 0)
    .sort((a, b) => (b.at ?? "9").localeCompare(a.at ?? "9"));
}

/** The ends of the tree; an entry of a list that was made whole is one. */
function fieldsOf(tree: unknown, path: string): string[] {
  const entries = typeof tree === "object" && tree !== null ? Object.entries(tree) : [];
  const below = entries.filter(([key]) => key !== ".");
  if (below.length === 0 || (path.endsWith("]") && below.length < entries.length)) return path === "" ? [] : [path];
  return below.flatMap(([key, value]) => fieldsOf(value, path + stepOf(key, path === "")));
}

function stepOf(key: string, isFirst: boolean): string {
  const rest = key.slice(2);
  if (key.startsWith("f:")) return isFirst ? rest : `.${rest}`;
  // k:{"name":"web"}, v:"value", i:0
  return `[${rest.replace(/"[^"]*":|[{}"]/g, "")}]`;
}
