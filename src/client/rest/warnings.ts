/** Texts of `299 - "text"`, several separated by commas (RFC 7234). */
export function parseWarningHeader(header: string): string[] {
  return [...header.matchAll(/299 \S+ "((?:[^"\\]|\\.)*)"/g)].map((match) => (match[1] ?? "").replace(/\\(.)/g, "$1"));
}
