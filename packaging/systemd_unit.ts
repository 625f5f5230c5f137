import { readFileSync } from "node:fs";
import { join } from "node:path";

/** Reads the unit from docs/guides/install.md, so that the docs, the packages and the tests all use the same text. */
export function systemdUnit(): string {
  const page = readFileSync(join(import.meta.dirname, "../docs/guides/install.md"), "utf8");
  const unit = /```ini\n([^`]*ExecStart=[^`]*)```/.exec(page)?.[1];
  if (unit === undefined) throw new Error("docs/guides/install.md contains no systemd unit");
  return unit;
}

/** The units by file name. A witness has its own settings and command, and does not need Docker. */
export function systemdUnits(): Readonly<Record<string, string>> {
  const node = systemdUnit();
  const witness = node
    .replace("Description=Wherry", "Description=Wherry witness")
    .replace(" docker.service", "")
    .replace(/^# Optional settings.*/m, "# Optional settings, such as WHERRY_NAME=witness1.")
    .replace("/etc/default/wherry", "/etc/default/wherry-witness")
    .replace("wherry up", "wherry witness");
  return { "wherry.service": node, "wherry-witness.service": witness };
}
