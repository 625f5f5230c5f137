/** The parts of a resource path under /api or /apis, parsed as Kubernetes parses it. */
export interface ResourcePath {
  readonly group: string;
  readonly version: string;
  readonly plural: string;
  readonly namespace: string | undefined;
  readonly name: string | undefined;
  readonly subresource: string | undefined;
  /** The path after the subresource, which pods/proxy forwards. */
  readonly trailingPath: string;
  /** Whether the path has the deprecated /api/v1/watch/... form. */
  readonly isLegacyWatch: boolean;
}

/** The subresources of a Namespace. In /namespaces/NAME/X, any other X is a resource type such as "pods". */
const namespaceSubresources = new Set(["status", "finalize"]);

/** Returns undefined for discovery paths, unknown paths and invalid escapes. */
export function parseResourcePath(pathname: string): ResourcePath | undefined {
  const segments: string[] = [];
  for (const segment of pathname.split("/")) {
    if (segment === "") continue;
    try {
      segments.push(segment.includes("%") ? decodeURIComponent(segment) : segment);
    } catch {
      return undefined;
    }
  }
  let group = "";
  const root = segments.shift();
  if (root === "apis") group = segments.shift() ?? "";
  else if (root !== "api") return undefined;
  const version = segments.shift();
  if (version === undefined || (root === "apis" && group === "")) return undefined;
  const isLegacyWatch = segments[0] === "watch";
  if (isLegacyWatch) segments.shift();

  let namespace: string | undefined;
  if (segments[0] === "namespaces" && segments.length > 2 && !namespaceSubresources.has(segments[2] ?? "")) {
    namespace = segments[1];
    segments.splice(0, 2);
  }
  const [plural, name, subresource, ...rest] = segments;
  if (plural === undefined) return undefined;
  return { group, version, plural, namespace, name, subresource, trailingPath: rest.join("/"), isLegacyWatch };
}
