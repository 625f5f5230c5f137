/** Reads and writes the passwords that an app's databases have had. See DESIGN.md. */

import * as z from "zod/mini";
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../../client/rest/object.ts";
import { retryOnConflict } from "../../../client/retry_on_conflict.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { fieldOf } from "../../../lib/record.ts";
import { passwordHistoryKey, passwordHistoryLabel } from "../../../wherry_api/deploy/database_logins.ts";
import { objectName } from "../../compose/project/names.ts";
import { updateMarks } from "../record/marks.ts";
import { generatedValuesLabel, generatedValuesSecret } from "../record/secret_names.ts";

const PasswordEntry = z.object({
  variable: z.string(),
  /** The accounts that the images create from the variable. */
  accounts: z.array(z.object({ service: z.string(), user: z.string() })),
  /** The keys of the app's Secrets whose whole value is the password. */
  keys: z.array(z.string()),
  /** The words that come before the password in a longer text or in a command, such as "-p". */
  prefixes: z.optional(z.array(z.string())),
  /** The last one is in force. */
  passwords: z.array(z.string()),
  pending: z.optional(z.string()),
});
export type PasswordEntry = z.infer<typeof PasswordEntry>;

interface App {
  readonly namespace: string;
  readonly name: string;
}

const secretNameOf = (app: App) => generatedValuesSecret(objectName(app.name));
const pathOf = (app: App) => resourcePath(secretKind, app.namespace, secretNameOf(app));
const encode = (text: string) => Buffer.from(text).toString("base64");

export function historyIn(secret: unknown): PasswordEntry[] {
  const json = Buffer.from(String(fieldOf(secret, "data", passwordHistoryKey) ?? ""), "base64").toString();
  return tryParseJsonAs(z.array(PasswordEntry), json) ?? [];
}

export const readHistory = async (api: RestClient, app: App) => historyIn(await findObject(api, pathOf(app)));

/** Puts `password` in force, and keeps a pending one as an earlier password, because a backup may have it. */
export function withPasswordInForce({ pending, ...entry }: PasswordEntry, password: string): PasswordEntry {
  const others = new Set([...entry.passwords, pending ?? password]).difference(new Set([password]));
  return { ...entry, passwords: [...others, password] };
}

/** The password that a rollback or a copy gets. The accounts usually have a pending one already. */
export const newestPassword = ({ pending, passwords }: PasswordEntry) => pending ?? passwords.at(-1);

/** Returns the Secret's data with the entry. A generated value of the variable follows the password in force. */
export function dataWithEntry(secret: AnyObject | undefined, entry: PasswordEntry): Record<string, unknown> {
  const { variable, passwords } = entry;
  const others = historyIn(secret).filter((one) => one.variable !== variable);
  const data: Record<string, unknown> = Object.assign({}, secret?.data);
  data[passwordHistoryKey] = encode(JSON.stringify([...others, entry]));
  const inForce = passwords.at(-1);
  if (Object.hasOwn(data, variable) && inForce !== undefined) data[variable] = encode(inForce);
  return data;
}

/** Changes or adds the variable's entry, and marks the app's record for as long as a password is pending. */
export async function updateHistory(
  api: RestClient,
  app: App,
  variable: string,
  change: (entry: PasswordEntry) => PasswordEntry,
): Promise<void> {
  const history = await retryOnConflict(async () => {
    const secret = await findObject(api, pathOf(app));
    const name = secretNameOf(app);
    const project = objectName(app.name);
    if (secret !== undefined && secret.metadata?.labels?.[generatedValuesLabel] !== project)
      throw new Error(`the Secret ${name} is used for something else: rename it, or rename the project`);
    const stored = historyIn(secret).find((one) => one.variable === variable);
    const data = dataWithEntry(secret, change(stored ?? { variable, accounts: [], keys: [], passwords: [] }));
    const labels = { ...secret?.metadata?.labels, [generatedValuesLabel]: project, [passwordHistoryLabel]: "true" };
    const body = { apiVersion: "v1", kind: "Secret", metadata: { name, ...secret?.metadata, labels }, data };
    await api.json(
      secret === undefined
        ? { method: "POST", path: resourcePath(secretKind, app.namespace), body }
        : { method: "PUT", path: pathOf(app), body },
    );
    return historyIn(body);
  });
  const service = history.find(({ pending }) => pending !== undefined)?.accounts[0]?.service;
  const id = { type: "compose", name: app.name, namespace: app.namespace } as const;
  await updateMarks(api, id, { passwordChange: service === undefined ? undefined : { app: app.name, service } });
}
