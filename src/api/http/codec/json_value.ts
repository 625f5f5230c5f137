/** Type-safe accessors for the few fields that the HTTP layer reads from untyped API objects. */
import { isRecord } from "../../../lib/record.ts";

export function recordAt(value: unknown, key: string): Readonly<Record<string, unknown>> {
  const found = isRecord(value) ? value[key] : undefined;
  return isRecord(found) ? found : {};
}

export function stringAt(value: unknown, key: string): string {
  const found = isRecord(value) ? value[key] : undefined;
  return typeof found === "string" ? found : "";
}

export function arrayAt(value: unknown, key: string): readonly unknown[] {
  const found = isRecord(value) ? value[key] : undefined;
  return Array.isArray(found) ? found : [];
}

export function isList(object: unknown): boolean {
  return stringAt(object, "kind").endsWith("List") && isRecord(object) && Array.isArray(object.items);
}
