import { readFileSync } from "node:fs";
import { join } from "node:path";

/** The unit that docs/guides/install.md shows: what people copy, packages install and tests start is one text. */
export function systemdUnit(): string {
  const page = readFileSync(join(import.meta.dirname, "../docs/guides/install.md"), "utf8");
  const unit = /```ini\n([^`]*ExecStart=[^`]*)```/.exec(page)?.[1];
  if (unit === undefined) throw new Error("docs/guides/install.md shows no systemd unit");
  return unit;
}
