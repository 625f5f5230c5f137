import type { AnyKind } from "../../kinds/kind.ts";
import type { KindRegistry } from "../../kinds/registry.ts";

/** An API group and its versions, as discovery and OpenAPI use them. */
export interface ApiGroup {
  readonly name: string;
  /** The preferred version is first. */
  readonly versions: readonly { readonly version: string; readonly kinds: readonly AnyKind[] }[];
}

const everyVerb: readonly string[] = [
  "create",
  "delete",
  "deletecollection",
  "get",
  "list",
  "patch",
  "update",
  "watch",
];
const subresourceVerbs: readonly string[] = ["get", "patch", "update"];

export function verbsOf(kind: AnyKind): readonly string[] {
  return kind.verbs ?? everyVerb;
}

export interface ApiSubresource {
  readonly name: string;
  readonly group: string;
  readonly version: string;
  readonly kind: string;
  readonly verbs: readonly string[];
}

export function subresourcesOf(kind: AnyKind): ApiSubresource[] {
  const { group, version } = kind;
  return [
    ...(kind.subresources ?? []),
    ...(kind.scale
      ? [{ name: "scale", group: "autoscaling", version: "v1", kind: "Scale", verbs: subresourceVerbs }]
      : []),
    ...(kind.status ? [{ name: "status", group, version, kind: kind.kind, verbs: subresourceVerbs }] : []),
  ].sort((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * Groups the kinds by API group and version. The core group comes first, then the other groups by name. Each version's
 * kinds are sorted by plural name.
 */
export function groupsOf(kinds: KindRegistry): ApiGroup[] {
  const groups = new Map<string, Map<string, AnyKind[]>>();
  for (const kind of kinds.kinds) {
    const versions = groups.get(kind.group) ?? new Map<string, AnyKind[]>();
    groups.set(kind.group, versions);
    versions.set(kind.version, [...(versions.get(kind.version) ?? []), kind]);
  }
  return [...groups]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, versions]) => ({
      name,
      versions: [...versions]
        .sort(([a], [b]) => compareVersions(b, a))
        .map(([version, versionKinds]) => ({
          version,
          kinds: [...versionKinds].sort((a, b) => (a.plural < b.plural ? -1 : 1)),
        })),
    }));
}

/**
 * Compares API versions by Kubernetes' priority (v2 > v1 > v1beta2 > v1alpha1). The result is positive if `a` is
 * preferred.
 */
function compareVersions(a: string, b: string): number {
  const rank = (text: string): readonly number[] => {
    const match = /^v(\d+)(?:(alpha|beta)(\d+))?$/.exec(text);
    if (!match) return [-1, 0, 0];
    return [match[2] === undefined ? 2 : match[2] === "beta" ? 1 : 0, Number(match[1]), Number(match[3] ?? 0)];
  };
  const left = rank(a);
  const right = rank(b);
  for (const [index, value] of left.entries()) {
    const difference = value - (right[index] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}
