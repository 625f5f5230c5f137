import type { DiffLine } from "../../../lib/line_diff.ts";

const classes = { "+": "added", "-": "removed", " ": undefined } as const;

export function DiffLines({ lines, emptyText }: { readonly lines: readonly DiffLine[]; readonly emptyText?: string }) {
  return (
    <pre class="manifest difference">
      {lines.length === 0 && emptyText}
      {lines.map(({ sign, text }, index) => (
        <div key={`${index}${text}`} class={classes[sign]}>
          {sign} {text}
        </div>
      ))}
    </pre>
  );
}
