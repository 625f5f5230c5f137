/** Visits every text of an object that can hold a password. Pure. */

import { type AnyObject, anyObject } from "../../../client/rest/object.ts";
import { isRecord } from "../../../lib/record.ts";
import { settingsLabel } from "../settings/saved.ts";

export interface Text {
  readonly text: string;
  /** The key in a Secret, or the name of a variable. */
  readonly name?: string | undefined;
  /** The argument before this one, followed by a space. */
  readonly before?: string | undefined;
}
type Change = (text: Text) => string;

/** The fields of a container that Compose fills from variables, other than names and paths. */
const textFields = /^(command|args|env|lifecycle|\w+Probe)$/;

export const isSettings = ({ metadata }: AnyObject) => metadata?.labels?.[settingsLabel] !== undefined;

const mapFields = (record: object, change: (key: string, value: unknown) => unknown) =>
  Object.fromEntries(Object.entries(record).map(([key, value]) => [key, change(key, value)]));

/** Changes the values of a Secret of variables or files, or the variables, commands, probes and hooks of a workload. */
export function mapTexts(object: AnyObject, change: Change): AnyObject {
  if (object.kind !== "Secret") return anyObject(mapFields(object, (_, value) => inContainers(value, change)));
  if (!isRecord(object.data) || isSettings(object)) return object;
  const data = mapFields(object.data, (name, encoded) => {
    const text = Buffer.from(String(encoded), "base64").toString();
    const changed = change({ text, name });
    // A binary file would not survive the decoding.
    return changed === text ? encoded : Buffer.from(changed).toString("base64");
  });
  return { ...object, data };
}

export function textsOf(object: AnyObject): Text[] {
  const texts: Text[] = [];
  mapTexts(object, (one) => {
    texts.push(one);
    return one.text;
  });
  return texts;
}

function inContainers(parent: unknown, change: Change): unknown {
  if (!isRecord(parent)) return parent;
  return mapFields(parent, (key, value) =>
    (key === "containers" || key === "initContainers") && Array.isArray(value)
      ? value.map((one) => mapFields(one, (field, part) => (textFields.test(field) ? inField(part, change) : part)))
      : inContainers(value, change),
  );
}

function inField(field: unknown, change: Change): unknown {
  if (Array.isArray(field))
    return field.map((item, index) =>
      typeof item === "string" ? change({ text: item, before: `${field[index - 1] ?? ""} ` }) : inField(item, change),
    );
  if (!isRecord(field)) return field;
  return mapFields(field, (key, value) =>
    key === "value" && typeof value === "string"
      ? change({ text: value, name: String(field.name) })
      : inField(value, change),
  );
}
