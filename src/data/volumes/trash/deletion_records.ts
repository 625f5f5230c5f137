/**
 * Stores the objects of a deleted namespace, app or claim for `wherry undelete`. Each deletion has one record, which is
 * compressed into Secrets in kube-system. The record is therefore replicated and encrypted like any other Secret, and
 * covered by key rotation. `wherry undelete` also saves a "resume record" before it takes data out of a node's trash,
 * so that it can continue after an interruption.
 */
import { gunzipSync, gzipSync } from "node:zlib";
import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import { type Secret, secretKind } from "../../../kinds/core/secret.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isAlreadyExists, isNotFound } from "../../../kinds/meta/status_error.ts";
import { parseJson, stringifyJson } from "../../../lib/json/text.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";

const namespace = "kube-system";
const secretType = "wherry.io/deleted";
const idLabel = "wherry.io/deletion";
const maxBytesPerSecret = 512 * 1024;

const Summary = z.object({
  version: z.literal(1),
  id: z.string(),
  kind: z.enum(["namespace", "app", "pvc", "path"]),
  namespace: z.string(),
  name: z.string(),
  deletedAtMs: z.number(),
  retentionMs: z.number(),
  objectCount: z.number(),
  /** The claims that had a volume. */
  claims: z.array(z.object({ name: z.string(), uid: z.string(), volumeName: z.string() })),
  /** The objects that could not be saved, and why. */
  omitted: z.array(z.string()),
  /**
   * The ID of the operation (such as a restore) that replaced this data. All volumes and paths that the operation
   * replaced have the same ID. Set only in a resume record.
   */
  group: z.string().optional(),
  /** The node whose trash had the data. Set only in a resume record. */
  nodeName: z.string().optional(),
  /** The number of Secrets that the record is split into. */
  parts: z.number(),
  bytes: z.number(),
});
export type DeletionSummary = z.infer<typeof Summary>;

const AnyObject = z.record(z.string(), z.unknown());
const Contents = z.object({
  objects: z.array(z.object({ plural: z.string(), object: AnyObject })),
  /** The PersistentVolumes of the claims. */
  volumes: z.array(AnyObject),
});
export type DeletionContents = z.infer<typeof Contents>;

const secretName = (id: string, part: number) => `deleted-${id}${part === 0 ? "" : `-${part}`}`;
const base64 = (bytes: Uint8Array | string) => Buffer.from(bytes).toString("base64");

export function packContents(contents: DeletionContents): Uint8Array {
  return gzipSync(stringifyJson(contents), { level: 1 });
}

/**
 * Saves a record as one or more Secrets. The first Secret contains the summary and is written last, so a record with a
 * summary is complete.
 */
export async function saveDeletionRecord(
  client: Client,
  summaryFields: Omit<DeletionSummary, "version" | "parts" | "bytes">,
  packed: Uint8Array,
): Promise<void> {
  const parts = Math.ceil(packed.length / maxBytesPerSecret);
  const summary: DeletionSummary = { version: 1, ...summaryFields, parts, bytes: packed.length };
  for (let part = parts - 1; part >= 0; part--) {
    const contents = base64(packed.subarray(part * maxBytesPerSecret, (part + 1) * maxBytesPerSecret));
    const secret: Secret = {
      metadata: { namespace, name: secretName(summaryFields.id, part), labels: { [idLabel]: summaryFields.id } },
      type: secretType,
      data: part === 0 ? { contents, summary: base64(JSON.stringify(summary)) } : { contents },
    };
    await client.create(secretKind, secret).catch(async (error: unknown) => {
      if (!isAlreadyExists(error)) throw error;
      await client.update(secretKind, secret);
    });
  }
}

/** Returns the merge patches that replace a record. It keeps its number of Secrets, so none is created or deleted. */
export function patchesToReplaceRecord(summary: DeletionSummary, contents: DeletionContents) {
  const packed = packContents(contents);
  const partBytes = Math.ceil(packed.length / summary.parts);
  return Array.from({ length: summary.parts }, (_, part) => {
    const data = {
      contents: base64(packed.subarray(part * partBytes, (part + 1) * partBytes)),
      ...(part === 0 && { summary: base64(JSON.stringify({ ...summary, bytes: packed.length })) }),
    };
    return { namespace, name: secretName(summary.id, part), patch: { data } };
  });
}

function summaryOf({ data }: Observed<Secret>): DeletionSummary[] {
  const summary = tryParseJsonAs(Summary, Buffer.from(data?.summary ?? "", "base64").toString());
  return summary === undefined ? [] : [summary];
}

export interface DeletionRecordListing {
  /** Oldest first. */
  readonly summaries: readonly DeletionSummary[];
  /** Records without a summary, which an interrupted save or removal left behind. */
  readonly incomplete: readonly { readonly id: string; readonly createdAtMs: number }[];
}

export async function listDeletionRecords(client: Client): Promise<DeletionRecordListing> {
  const { items } = await client.listAll(secretKind, { namespace, labelSelector: idLabel }, 20);
  const records = Map.groupBy(
    items.filter(({ type }) => type === secretType),
    ({ metadata }) => metadata.labels?.[idLabel] ?? "",
  );
  return {
    summaries: [...records.values()]
      .flat()
      .flatMap(summaryOf)
      .sort((a, b) => a.deletedAtMs - b.deletedAtMs),
    incomplete: [...records]
      .filter(([, parts]) => parts.every(({ data }) => data?.summary === undefined))
      .map(([id, [first]]) => ({ id, createdAtMs: Date.parse(first?.metadata.creationTimestamp ?? "") })),
  };
}

export async function readDeletionRecord(client: Client, { id, parts }: DeletionSummary): Promise<DeletionContents> {
  const chunks: Uint8Array[] = [];
  const corruptionError = (cause: unknown) =>
    new Error(`the objects of deletion ${id} are incomplete or corrupt: restore them from a backup`, { cause });
  for (let part = 0; part < parts; part++) {
    const { data } = await client.get(secretKind, { namespace, name: secretName(id, part) }).catch((error: unknown) => {
      throw isNotFound(error) ? corruptionError(error) : error;
    });
    chunks.push(Buffer.from(data?.contents ?? "", "base64"));
  }
  try {
    return Contents.parse(parseJson(gunzipSync(Buffer.concat(chunks), { maxOutputLength: 2 ** 26 }).toString()));
  } catch (error) {
    throw corruptionError(error);
  }
}

/**
 * Deletes a record's Secrets in order of name, which puts the Secret with the summary first. If the deletion is
 * interrupted, the record has no summary, and so counts as incomplete.
 */
export function removeDeletionRecord(client: Client, id: string): Promise<void> {
  return client.deleteCollection(secretKind, { namespace, labelSelector: `${idLabel}=${id}` });
}
