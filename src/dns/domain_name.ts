/**
 * Helpers for domain names as text: lower case, no trailing dot, and "" for the root. Within a label, a dot or a
 * backslash is escaped with a backslash.
 */

/** The maximum length of an encoded name, including its length bytes (RFC 1035, 2.3.4). */
export const maxNameBytes = 255;
const maxLabelBytes = 63;

/**
 * Splits a name into labels. Returns undefined if the name cannot be encoded: it has an empty or overlong label, is too
 * long, or has a character above U+00FF.
 */
export function labelsOf(name: string): string[] | undefined {
  if (name === "") return [];
  const labels = name.includes("\\") ? splitEscapedName(name) : name.split(".");
  let bytes = 1;
  for (const label of labels) {
    if (label === "" || label.length > maxLabelBytes) return undefined;
    bytes += label.length + 1;
  }
  return bytes > maxNameBytes || /[\u0100-\uffff]/.test(name) ? undefined : labels;
}

function splitEscapedName(name: string): string[] {
  const labels = [""];
  for (let index = 0; index < name.length; index++) {
    if (name[index] === ".") labels.push("");
    else labels[labels.length - 1] += name.charAt(name[index] === "\\" ? ++index : index);
  }
  return labels;
}

export const isValidName = (name: string): boolean => labelsOf(name) !== undefined;

/** Returns true if `name` is `zone` or a subdomain of it. The zone "." contains every name. */
export function isInZone(name: string, zone: string): boolean {
  return zone === "." || name === zone || name.endsWith(`.${zone}`);
}

/** Returns the longest zone that contains `name`. */
export function closestZone(name: string, zones: readonly string[]): string | undefined {
  let closest: string | undefined;
  for (const zone of zones)
    if (isInZone(name, zone) && (closest === undefined || closest === "." || zone.length > closest.length))
      closest = zone;
  return closest;
}

/** Returns the name in lower case with a trailing dot, which is the form that CoreDNS rules match and produce. */
export function toFqdn(name: string): string {
  const lower = name.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
  return lower.endsWith(".") ? lower : `${lower}.`;
}

/** Returns the name in lower case, without a trailing dot. */
export const normalizeDomainName = (name: string): string => toFqdn(name).slice(0, -1);
