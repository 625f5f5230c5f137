/**
 * Handles path ownership for Ingress and Gateway rules that have no host. Such a rule claims the first segment of its
 * path, such as "/app", for the rule's namespace.
 *
 * A claim is encoded as a pseudo-hostname, so that the ownership logic for hostnames also works for paths. "/app"
 * becomes "app.no-host.(path)", and "/" becomes the wildcard "*.no-host.(path)". Ports 80 and 443 share their claims.
 * Every other port has separate claims.
 */
const suffix = ".no-host.(path)";

export const rootPathClaim = `*${suffix}`;
export const isPathClaim = (name: string): boolean => name.endsWith(suffix);

const suffixOf = (port: number) => (port === 80 || port === 443 ? suffix : `.${port}${suffix}`);

export const isPathClaimOnPort = (name: string, port: number): boolean =>
  name.slice(name.indexOf(".")) === suffixOf(port);

export function pseudoHostForPath(path: string, port = 80): string {
  const segment = /^\/*([\w.~%-]*)/.exec(path.toLowerCase())?.[1]?.replace(/\.+$/, "");
  return `${segment ? segment.replaceAll(".", ":") : "*"}${suffixOf(port)}`;
}

export function describePathClaim(name: string): string {
  const [label = "", port] = name.slice(0, -suffix.length).split(".");
  const segment = label === "*" ? "" : label.replaceAll(":", ".");
  return `the path /${segment} of rules without a host${port === undefined ? "" : ` on port ${port}`}`;
}

/**
 * True if a regular expression starts with a literal path segment and matches only paths under that segment. Examples:
 * "/app/.*" and "/app(/|$)(.*)".
 */
export const hasLiteralFirstSegment = (regex: string): boolean =>
  /^\/[\w-]+((\/|\(\/\|\$\))([^|?*{][^|]*)?)?$/.test(regex);
