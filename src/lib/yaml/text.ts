/**
 * Normalizes line endings. YAML also treats a lone CR as a line break, and some old editors and exports use only CR.
 */
export function normalizeLineEndings(text: string): string {
  return text.includes("\r") ? text.replace(/\r\n?/g, "\n") : text;
}
