import { withoutEscapes } from "../../model/log_lines.ts";

/**
 * Shows a log, scrolled to its end. The log is rendered as plain text, because build output comes from the repository's
 * code and is not trusted.
 */
export function LogText({ label, text }: { readonly label: string; readonly text: string }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: it must be scrollable by keyboard
    <div class="logs log-text" role="log" aria-label={label} tabIndex={0}>
      <div>{withoutEscapes(text)}</div>
    </div>
  );
}
