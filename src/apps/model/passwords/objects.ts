/** Puts a variable's current password into the objects of a stored release or a backup. Pure. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { escapeVariableReferences } from "../../compose/service/environment.ts";
import type { PasswordEntry } from "./history.ts";
import { replaceWithin } from "./replace.ts";
import { mapTexts, textsOf } from "./texts.ts";

/** Replaces each of the entry's passwords in a Secret or a workload. */
export function withPassword(object: AnyObject, entry: PasswordEntry, password: string): AnyObject {
  const { keys, passwords, prefixes = [] } = entry;
  const asWritten = (text: string) => (object.kind === "Secret" ? text : escapeVariableReferences(text));
  const current = asWritten(password);
  // One password can be a part of another, so only the longest that a text has is replaced.
  const longestFirst = [password, ...passwords].map(asWritten).toSorted((a, b) => b.length - a.length);
  return mapTexts(object, ({ text, name, before }) => {
    if (name !== undefined && longestFirst.includes(text)) return keys.includes(name) ? current : text;
    const context = { prefixes, before };
    const old = longestFirst.find((one) => replaceWithin(text, one, "", context) !== text);
    return old === undefined ? text : replaceWithin(text, old, current, context);
  });
}

/** Whether a Secret has one of the entry's passwords. A release does not list a variable that had only its default. */
export const hasPasswordInSecret = (objects: readonly AnyObject[], { keys, passwords }: PasswordEntry): boolean =>
  objects
    .filter(({ kind }) => kind === "Secret")
    .flatMap(textsOf)
    .some(({ name = "", text }) => keys.includes(name) && passwords.includes(text));

/** Returns where the objects have `marker`, a value that nothing else has. */
export function placesOf(objects: readonly AnyObject[], marker: string): Pick<PasswordEntry, "keys" | "prefixes"> {
  const texts = objects.flatMap(textsOf);
  const keys = texts.flatMap(({ name, text }) => (text === marker && name) || []);
  const prefixes = texts.flatMap(({ text, before = "" }) => {
    // A restored release may have such an argument in the workload itself.
    const argument = keys.some((key) => text === `$(${key})`) ? marker : text;
    const leadingParts = (before + argument).split(marker).slice(0, -1);
    return leadingParts.flatMap((part) => /[^\s"']*\w\W*$/.exec(part.slice(-200))?.[0] ?? []);
  });
  return { keys: [...new Set(keys)], prefixes: [...new Set(prefixes)] };
}
