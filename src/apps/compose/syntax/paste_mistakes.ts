/**
 * Finds what a web page adds to a copied Compose file. YAML reads a no-break space as a letter, so such a file can be
 * valid and mean something else: a service's `volumes` becomes a key of the file, and is lost.
 */

const noBreakSpace = /[\u00a0\u2007\u202f\u3000]/.source;
const inIndentation = new RegExp(`^ *-?${noBreakSpace}`);
const afterKey = new RegExp(`^ *([\\w./-]+):${noBreakSpace}`);
const advice = "which YAML does not treat as a space: replace every no-break space (U+00A0) with a normal space";

/** `strings` are the offsets at which the quoted and block scalars of `text` start and end. Any text is valid there. */
export function describePasteMistake(
  text: string,
  strings: readonly (readonly [number, number])[],
): string | undefined {
  let offset = 0;
  for (const [at, line] of text.split("\n").entries()) {
    const start = offset;
    offset += line.length + 1;
    const mistake = mistakeIn(line, at + 1);
    if (mistake !== undefined && !strings.some(([from, to]) => from < start + line.search(/[^ ]/) && start < to))
      return mistake;
  }
  return undefined;
}

function mistakeIn(line: string, number: number): string | undefined {
  const fence = /^ *(```|~~~)/.exec(line)?.[1];
  if (fence !== undefined)
    return `line ${number} is a Markdown fence (${fence}), not YAML: keep only the text between the fences`;
  if (inIndentation.test(line)) return `line ${number} is indented with a no-break space, ${advice}`;
  const key = afterKey.exec(line)?.[1];
  return key && `line ${number}: "${key}:" is followed by a no-break space, ${advice}`;
}
