/** Extracts the texts from a Warning header: comma-separated values of the form `299 - "text"` (RFC 7234). */
export function parseWarningHeader(header: string): string[] {
  return [...header.matchAll(/299 \S+ "((?:[^"\\]|\\.)*)"/g)].map((match) => (match[1] ?? "").replace(/\\(.)/g, "$1"));
}
