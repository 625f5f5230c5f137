import { PodTemplateSpec } from "../../../kinds/core/pod/spec.ts";
import { checkMessage } from "../../../kinds/machinery/check.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { stringifyJson } from "../../../lib/json/text.ts";

export const templateHashLabel = "pod-template-hash";

const alphabet = "bcdfghjklmnpqrstvwxz2456789";

/**
 * The hash of a pod template: 32-bit FNV-1a of its JSON with sorted keys and without the hash label, encoded in
 * Kubernetes' alphabet. `collisionCount` is included, to produce a different name if one is already in use.
 */
export function templateHash(template: DeepReadonly<PodTemplateSpec>, collisionCount: number | undefined): string {
  let hash = 0x811c9dc5;
  const text = `${textOf(template)}${collisionCount === undefined ? "" : `#${collisionCount}`}`;
  for (const byte of new TextEncoder().encode(text)) hash = Math.imul(hash ^ byte, 0x01000193) >>> 0;
  return Array.from(String(hash), (digit) => alphabet[digit.charCodeAt(0) % alphabet.length]).join("");
}

/**
 * Whether two templates mean the same, whatever their hash labels; absent and empty are the same, so that a manifest which gains or loses
 * `tty: false` restarts nothing, nor does a template that was stored with it.
 */
export function sameTemplate(a: DeepReadonly<PodTemplateSpec>, b: DeepReadonly<PodTemplateSpec>): boolean {
  return textOf(a) === textOf(b);
}

/** Templates are read again and again and never change. */
const texts = new WeakMap<object, string>();
function textOf(template: DeepReadonly<PodTemplateSpec>): string {
  const known = texts.get(template);
  if (known !== undefined) return known;
  const { object } = checkMessage(PodTemplateSpec, template, { onlyCanonicalQuantities: true });
  const text = canonical(withoutHash(object));
  texts.set(template, text);
  return text;
}

function withoutHash(template: DeepReadonly<PodTemplateSpec>): DeepReadonly<PodTemplateSpec> {
  if (template.metadata?.labels?.[templateHashLabel] === undefined) return template;
  const { [templateHashLabel]: _hash, ...labels } = template.metadata.labels;
  return { ...template, metadata: { ...template.metadata, labels } };
}

/** JSON with sorted keys; what is absent, null or an empty list or object within an object is left out. */
function canonical(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonical).join(",")}]`;
  if (typeof value !== "object" || value === null) return stringifyJson(value) ?? "null";
  const parts: string[] = [];
  // Sound: a JSON object.
  const record = value as Readonly<Record<string, unknown>>;
  for (const key of Object.keys(record).sort()) {
    const inner = record[key];
    if (inner === undefined || inner === null) continue;
    const text = canonical(inner);
    // An emptyDir: {} says something, though it is empty: only maps and lists that repeat nothing are dropped.
    if (text === "[]" || (text === "{}" && (key === "labels" || key === "annotations" || key === "metadata"))) continue;
    parts.push(`${JSON.stringify(key)}:${text}`);
  }
  return `{${parts.join(",")}}`;
}
