/**
 * Rules without a host are owned by the first segment of their path. Each segment is claimed and recorded like a host,
 * and "/" like the wildcard over those hosts. Pure.
 */
const suffix = ".no-host.(path)";

export const rootPathClaim = `*${suffix}`;
export const isPathClaim = (name: string): boolean => name.endsWith(suffix);

export function pathClaim(path: string): string {
  const segment = /^\/*([\w.~%-]*)/.exec(path.toLowerCase())?.[1]?.replace(/\.+$/, "");
  return segment ? `${segment.replaceAll(".", ":")}${suffix}` : rootPathClaim;
}

export function describePathClaim(name: string): string {
  const segment = name === rootPathClaim ? "" : name.slice(0, -suffix.length).replaceAll(":", ".");
  return `the path /${segment} of rules without a host`;
}

/** Whether a regular expression matches only below its first segment, as "/app/.*" and "/app(/|$)(.*)" do. */
export const staysInSegment = (regex: string): boolean => /^\/[\w-]+((\/|\(\/\|\$\))([^|?*{][^|]*)?)?$/.test(regex);
