import { PodTemplateSpec } from "../../../kinds/core/pod/spec.ts";
import { checkMessage } from "../../../kinds/machinery/check.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { stringifyJson } from "../../../lib/json/text.ts";

export const templateHashLabel = "pod-template-hash";

const alphabet = "bcdfghjklmnpqrstvwxz2456789";

/**
 * Hashes a pod template, ignoring its pod-template-hash label. The hash is the 32-bit FNV-1a of the template's
 * canonical JSON, encoded in the alphabet that Kubernetes uses for generated names. `collisionCount` is hashed too, so
 * that incrementing it resolves a name collision.
 */
export function templateHash(template: DeepReadonly<PodTemplateSpec>, collisionCount: number | undefined): string {
  let hash = 0x811c9dc5;
  const text = `${canonicalTextOf(template)}${collisionCount === undefined ? "" : `#${collisionCount}`}`;
  for (const byte of new TextEncoder().encode(text)) hash = Math.imul(hash ^ byte, 0x01000193) >>> 0;
  return Array.from(String(hash), (digit) => alphabet[digit.charCodeAt(0) % alphabet.length]).join("");
}

/**
 * Whether two templates are equivalent, ignoring their hash labels. An absent field is treated as its zero value. For
 * example, adding or removing `tty: false` does not restart pods.
 */
export function sameTemplate(a: DeepReadonly<PodTemplateSpec>, b: DeepReadonly<PodTemplateSpec>): boolean {
  return canonicalTextOf(a) === canonicalTextOf(b);
}

/** Caches the canonical text, because template objects are immutable and are compared often. */
const canonicalTextCache = new WeakMap<object, string>();
function canonicalTextOf(template: DeepReadonly<PodTemplateSpec>): string {
  const cached = canonicalTextCache.get(template);
  if (cached !== undefined) return cached;
  // Normalise the template against its schema.
  const { object } = checkMessage(PodTemplateSpec, template, { canonicalizeAllQuantities: true });
  const text = canonicalJson(withoutHash(object));
  canonicalTextCache.set(template, text);
  return text;
}

function withoutHash(template: DeepReadonly<PodTemplateSpec>): DeepReadonly<PodTemplateSpec> {
  if (template.metadata?.labels?.[templateHashLabel] === undefined) return template;
  const { [templateHashLabel]: _hash, ...labels } = template.metadata.labels;
  return { ...template, metadata: { ...template.metadata, labels } };
}

/** JSON with sorted keys. Null values, empty lists and empty metadata are omitted. */
function canonicalJson(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(",")}]`;
  if (typeof value !== "object" || value === null) return stringifyJson(value) ?? "null";
  const parts: string[] = [];
  // Safe cast: the value is a JSON object.
  const record = value as Readonly<Record<string, unknown>>;
  for (const key of Object.keys(record).sort()) {
    const inner = record[key];
    if (inner === undefined || inner === null) continue;
    const text = canonicalJson(inner);
    // Omit an empty object only for these three keys. Elsewhere it can be meaningful, as in `emptyDir: {}`.
    if (text === "[]" || (text === "{}" && (key === "labels" || key === "annotations" || key === "metadata"))) continue;
    parts.push(`${JSON.stringify(key)}:${text}`);
  }
  return `{${parts.join(",")}}`;
}
