/** Hides from a viewer the settings of a Git source that can hold a value, as `hidden_values.ts` does in objects. */

import { parseScheduledCommand } from "../../apps/compose/syntax/command_line.ts";
import type { SourceSpec } from "../../apps/sources/definition/source.ts";
import { hidden } from "../../wherry_api/access/names.ts";

const mapValues = (values: Readonly<Record<string, string>> | undefined, change: (text: string) => string) =>
  values && Object.fromEntries(Object.entries(values).map(([key, text]) => [key, change(text)]));

function withHiddenCommand(line: string): string {
  const parsed = parseScheduledCommand("any", line);
  if (typeof parsed === "string") return hidden;
  return `${parsed.timeZone === "UTC" ? "" : `TZ=${parsed.timeZone} `}${parsed.schedule} ${hidden}`;
}

export const withHiddenSettings = (spec: SourceSpec): SourceSpec => ({
  ...spec,
  releaseCommand: spec.releaseCommand && hidden,
  startCommand: spec.startCommand && hidden,
  buildArgs: mapValues(spec.buildArgs, () => hidden),
  schedules: mapValues(spec.schedules, withHiddenCommand),
  probe: spec.probe?.includes("?") ? hidden : spec.probe,
});
