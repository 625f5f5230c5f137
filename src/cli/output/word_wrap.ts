/** Wraps text at `width`, without splitting words. Every line after the first starts with `indent`. */
export function wrapText(text: string, width: number, indent = "", firstLinePrefix = ""): string[] {
  const lines: string[] = [];
  let line = firstLinePrefix;
  let isLineEmpty = true;
  for (const word of text.split(" ")) {
    if (!isLineEmpty && [...line].length + 1 + [...word].length > width) {
      lines.push(line);
      line = indent;
      isLineEmpty = true;
    }
    line += isLineEmpty ? word : ` ${word}`;
    isLineEmpty = false;
  }
  return [...lines, line];
}

/** The width at which to wrap prose: the terminal's width, up to 100 columns. */
export function textWidth(terminal: { size(): { readonly columns: number } | undefined }): number {
  return Math.min(terminal.size()?.columns ?? 80, 100);
}
