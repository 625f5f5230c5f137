/** The PEM blocks of one type in a text, with LF line endings and without indentation or surrounding text. */
export function pemBlocks(text: string, label: "CERTIFICATE" | "X509 CRL"): string[] {
  const blocks = text.match(new RegExp(`-----BEGIN ${label}-----[^-]*-----END ${label}-----`, "g")) ?? [];
  // Match each run of whitespace once. A pattern such as /\s*\n/ takes quadratic time on a long run of spaces.
  return blocks.map((block) => `${block.replace(/\s+/g, (run) => (run.includes("\n") ? "\n" : run))}\n`);
}
