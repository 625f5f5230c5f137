/** The PEM blocks of one type in a text, with LF line endings and without indentation or surrounding text. */
export function pemBlocks(text: string, label: "CERTIFICATE" | "X509 CRL"): string[] {
  const blocks = text.match(new RegExp(`-----BEGIN ${label}-----[^-]*-----END ${label}-----`, "g")) ?? [];
  return blocks.map((block) => `${block.replace(/\s*\n\s*/g, "\n")}\n`);
}
