/** Puts a variable's current password into the Secrets of a stored release or a backup. Pure. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { isRecord } from "../../../lib/record.ts";
import { settingsLabel } from "../settings/saved.ts";
import type { PasswordEntry } from "./history.ts";
import { replaceWithin } from "./replace.ts";

export const isSettings = ({ metadata }: AnyObject) => metadata?.labels?.[settingsLabel] !== undefined;

/** Replaces each of the entry's passwords in a Secret of variables or files. Returns any other object as it is. */
export function withPassword(object: AnyObject, { keys, passwords }: PasswordEntry, password: string): AnyObject {
  if (object.kind !== "Secret" || !isRecord(object.data) || isSettings(object)) return object;
  // One password can be a part of another, so only the longest that a text has is replaced.
  const longestFirst = [password, ...passwords].toSorted((a, b) => b.length - a.length);
  const encode = (text: string) => Buffer.from(text).toString("base64");
  const replace = (key: string, encoded: unknown) => {
    const text = Buffer.from(String(encoded), "base64").toString();
    if (passwords.includes(text)) return keys.includes(key) ? encode(password) : encoded;
    const old = longestFirst.find((one) => replaceWithin(text, one, "") !== text);
    return old === undefined || old === password ? encoded : encode(replaceWithin(text, old, password));
  };
  const data = Object.fromEntries(Object.entries(object.data).map(([key, value]) => [key, replace(key, value)]));
  return { ...object, data };
}
