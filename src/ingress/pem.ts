/** Extracts the PEM blocks with the given label. Removes their indentation and converts their line endings to LF. */
export function pemBlocks(text: string, label: "CERTIFICATE" | "X509 CRL"): string[] {
  const blocks = text.match(new RegExp(`-----BEGIN ${label}-----[^-]*-----END ${label}-----`, "g")) ?? [];
  // Match each run of whitespace once. A pattern such as /\s*\n/ takes quadratic time on a long run of spaces.
  return blocks.map((block) => `${block.replace(/\s+/g, (run) => (run.includes("\n") ? "\n" : run))}\n`);
}
