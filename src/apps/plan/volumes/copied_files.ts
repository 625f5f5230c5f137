/** Reads the copies of mounted files. Versions before 0.3.0 stored them in ConfigMaps, and later ones in Secrets. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { isRecord } from "../../../lib/record.ts";

/** Returns the values of a Secret or a ConfigMap in base64. */
export function encodedFilesOf({ kind, data, binaryData }: AnyObject): Record<string, unknown> {
  const entries = Object.entries(isRecord(data) ? data : {}).map(([key, value]) => [
    key,
    kind === "Secret" ? value : Buffer.from(String(value)).toString("base64"),
  ]);
  return { ...Object.fromEntries(entries), ...(isRecord(binaryData) ? binaryData : {}) };
}
