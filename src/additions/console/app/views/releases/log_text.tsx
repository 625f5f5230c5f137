import { withoutEscapes } from "../../model/log_lines.ts";

/** Shows a log as plain text, scrolled to its end. A build's output comes from the repository, and is not trusted. */
export function LogText({ label, text }: { readonly label: string; readonly text: string }) {
  return (
    <div class="logs log-text" role="log" aria-label={label}>
      <div>{withoutEscapes(text)}</div>
    </div>
  );
}
