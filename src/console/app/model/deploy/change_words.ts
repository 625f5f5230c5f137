/** Describes the changes of a preview in an owner's words. The functions here are pure. */
import { splitScheduleLine } from "../../../../apps/compose/syntax/command_line.ts";
import { parseDomainText } from "../../../../apps/compose/syntax/domain_text.ts";
import type { DiffLine } from "../../../../lib/line_diff.ts";
import { scheduleWords } from "./schedule_words.ts";

export interface SettingChange {
  readonly action: "create" | "change" | "delete";
  readonly text: string;
}

/** The server lists a setting as its flag takes it. These reword the ones of the form KEY=VALUE, by their title. */
const wordings: Readonly<Record<string, (key: string, value: string) => string>> = {
  Domain: (backend, host) => {
    const { service = "the app", port } = parseDomainText(`${backend}=${host}`);
    return `${host} opens ${service}${port ? ` on port ${port}` : ""}`;
  },
  Redirect: (from, to) => `${from} to ${to}`,
  Password: (host, user) => `${user} at ${host}`,
  "Allowed addresses": (host, ranges) => `${ranges.replaceAll(",", ", ")} at ${host}`,
  Scale: (service, count) => `${service} runs ${count} ${count === "1" ? "copy" : "copies"}`,
  "Update order": (service, order) =>
    `${service} ${order === "start-first" ? "starts the new" : "stops the old"} version first`,
  Schedule: (key, line) => {
    const { schedule = "", timeZone, command } = splitScheduleLine(line);
    return `${key.split("/").reverse().join(" in ")}. ${scheduleWords(schedule, timeZone)}: ${command}`;
  },
};

function inWords(line: string): string {
  const [, title = "", key = "", value = ""] = /^([A-Z][^:]*): ([^=]*)=(.*)$/s.exec(line) ?? [];
  const words = wordings[title]?.(key, value);
  return words ? `${title}: ${words}` : line.replace(/^(Volume: )([^:]+):(\/[^:]*)/, "$1$3, kept in $2");
}

/** A removed and an added line for the same variable, password or domain are one change. */
export function settingChangesOf(lines: readonly DiffLine[]): SettingChange[] {
  const changed = lines.filter(({ sign }) => sign !== " ");
  const unmasked = ({ text }: DiffLine) => text.replace(/[=:]\*\*\*$/, "");
  return [...Map.groupBy(changed, (line) => unmasked(line).replace(/^(Domain: ).*=/, "$1"))].map(([key, same]) => {
    const text = same.filter(({ sign }) => sign === "+" || same.length === 1).map(unmasked)[0] ?? key;
    const [isAdded, isRemoved] = ["+", "-"].map((sign) => same.some((line) => line.sign === sign));
    return { action: isAdded && isRemoved ? "change" : isAdded ? "create" : "delete", text: inWords(text) };
  });
}
