import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Reads the unit from docs/guides/install.md, so that the docs, the packages and the tests all use the same text. */
export function systemdUnit(): string {
  const page = readFileSync(join(import.meta.dirname, "../docs/guides/install.md"), "utf8");
  const unit = /```ini\n([^`]*ExecStart=[^`]*)```/.exec(page)?.[1];
  if (unit === undefined) throw new Error("docs/guides/install.md contains no systemd unit");
  return unit;
}
