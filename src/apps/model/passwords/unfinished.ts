/** Reports a change of password that has not finished. Pure. */

import { type AppRef, namespaceToName, wherryCommand } from "../../../health/diagnosis/command_text.ts";
import type { Finding } from "../../../health/diagnosis/finding.ts";
import { fieldOf } from "../../../lib/record.ts";
import { marksKey } from "../record/keys.ts";

/** `records` are the ConfigMaps of the deployment records. */
export function passwordChangeFindings(records: readonly unknown[]): Finding[] {
  return records.flatMap((record): Finding[] => {
    const marks = marksOf(record);
    // The editors of the namespace can write the mark.
    const read = (field: string) => String(fieldOf(marks, "passwordChange", field) ?? "").replace(/\p{Cc}/gu, " ");
    const namespace = String(fieldOf(record, "metadata", "namespace"));
    const app = { name: read("app"), namespace };
    if (app.name === "" || fieldOf(marks, "namespace") !== namespace) return [];
    return [passwordChangeFinding(app, read("service"))];
  });
}

export function passwordChangeFinding(app: AppRef, service: string): Finding {
  const database = `${app.name}/${service}`;
  return {
    id: "PasswordChangeUnfinished",
    about: `${app.namespace}/${app.name}`,
    severity: "high",
    finding: `the change of the password of ${database} has not finished, so the app may be unable to log in. If that command has ended, run it again`,
    risk: "the database may refuse every new connection of the app",
    command: wherryCommand(["db", "password", database], namespaceToName(app)),
    autoFixable: false,
  };
}

function marksOf(record: unknown): unknown {
  try {
    return JSON.parse(String(fieldOf(record, "data", marksKey)));
  } catch {
    return undefined;
  }
}
