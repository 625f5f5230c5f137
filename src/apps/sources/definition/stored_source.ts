/**
 * Stores each Git source (a repository that Wherry deploys from) in one Secret. Deploys run with the permissions of the
 * user named in the source's definition. The definition is signed, so that nobody can gain another user's permissions
 * by editing the Secret.
 */
import { createHmac, hkdfSync, timingSafeEqual } from "node:crypto";
import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import { type Secret, secretKind } from "../../../kinds/core/secret.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { commitStatusSummary, StatusReports, StatusTarget } from "./commit_status.ts";
import { PreviewSettings, PreviewState, previewSummary } from "./previews.ts";
import { Credentials, type Source, SourceSpec, type SourceState, SourceStatus, SourceType } from "./source.ts";
import { sourceOfSecret, sourceSecretListOptions, sourceSecretType } from "./source_secrets.ts";
import { StoredBuilds } from "./stored_builds.ts";
import { StoredWebhook } from "./webhook.ts";

const Definition = z.object({
  version: z.literal(1),
  namespace: z.string(),
  project: z.string().optional(),
  /** Missing if a version before 0.2.1 wrote the definition. */
  type: SourceType.optional(),
  /** True if the Compose project is derived from a Dockerfile. */
  isDockerfileApp: z.boolean().optional(),
  user: z.object({ name: z.string(), groups: z.array(z.string()), uid: z.string().exactOptional() }),
  spec: SourceSpec,
  credentials: Credentials,
  variables: z.record(z.string(), z.string()),
  /** When each variable was last changed, rounded down to a second as a release's time is. */
  variablesSetAtMs: z.record(z.string(), z.number()).optional(),
  /**
   * The risky changes (hazards) that a user approved. The approval lapses when the Git commit or the source's
   * `revision` token (see `SyncControl`) changes.
   */
  approval: z.object({ commit: z.string(), revision: z.string(), hazards: z.array(z.string()) }).optional(),
  /** Set if the leader has derived this source from another, for a preview. `domain` is the other's main one. */
  previewOf: z.object({ source: z.string(), domain: z.string().optional() }).optional(),
});
/** The settings that determine what is applied, and with which user's permissions. */
export type Definition = z.infer<typeof Definition>;

/**
 * The state that is written by the pause, resume and sync operations. It is not signed. `revision` is a random token,
 * not a Git revision, and changing it triggers a sync.
 */
const SyncControl = z.object({
  revision: z.string(),
  pausedBy: z.string().optional(),
  /** They hold until this revision has been applied once. `user` is the author of the release. */
  once: z.object({ pull: z.boolean(), skipRehearsal: z.boolean(), user: z.string() }).partial().optional(),
});
export type SyncControl = z.infer<typeof SyncControl>;

export interface StoredSource extends SyncControl {
  readonly name: string;
  readonly uid: string;
  readonly resourceVersion: string;
  readonly definition: Definition;
  readonly status: SourceStatus;
  readonly webhook?: StoredWebhook | undefined;
  readonly statusTarget?: StatusTarget | undefined;
  readonly statusReports?: StatusReports | undefined;
  readonly previews?: PreviewSettings | undefined;
  readonly previewState?: PreviewState | undefined;
  /** A random ID that `sync --rebuild` replaces. Every service is then built once without the cache. */
  readonly rebuildId: string;
  readBuilds(): StoredBuilds;
  /** Whether the signature is valid for this source's name and definition. Only this cluster's servers can sign. */
  hasValidSignature(key: Uint8Array): boolean;
}

/**
 * Derives the signing key from the cluster CA's private key. The signing key is therefore the same on every server and
 * after a restore, and it never has to be stored in an API object.
 */
export function deriveSigningKey(caKeyPem: string): Uint8Array {
  return new Uint8Array(hkdfSync("sha256", caKeyPem.trim(), "", "wherry git sources", 32));
}

const signatureOf = (key: Uint8Array, name: string, definition: string) =>
  createHmac("sha256", key).update(`${name}\n${definition}`).digest();

export const encodeValue = (
  value:
    | Definition
    | SyncControl
    | SourceStatus
    | StoredBuilds
    | StoredWebhook
    | StatusTarget
    | StatusReports
    | PreviewSettings
    | PreviewState,
): string => Buffer.from(JSON.stringify(value)).toString("base64");

function decodeValue<T>(schema: z.ZodType<T>, text = ""): T | undefined {
  return tryParseJsonAs(schema, Buffer.from(text, "base64").toString());
}

/** Returns the Secret data that holds a definition and its signature. */
export function signedData(key: Uint8Array, name: string, definition: Definition): Record<string, string> {
  const encoded = encodeValue(definition);
  return { definition: encoded, signature: signatureOf(key, name, encoded).toString("base64") };
}

/** Parses a source from its Secret. Returns undefined if the Secret is not a source or has an unknown format. */
export function parseStoredSource({ metadata, type, data = {} }: Observed<Secret>): StoredSource | undefined {
  const name = sourceOfSecret(metadata.name);
  const definition = decodeValue(Definition, data.definition);
  if (type !== sourceSecretType || name === undefined || definition === undefined) return undefined;
  return {
    name,
    uid: metadata.uid,
    resourceVersion: metadata.resourceVersion,
    definition,
    ...(decodeValue(SyncControl, data.control) ?? { revision: "unknown" }),
    status: decodeValue(SourceStatus, data.status) ?? SourceStatus.parse({}),
    webhook: decodeValue(StoredWebhook, data.webhook),
    statusTarget: decodeValue(StatusTarget, data.statusTarget),
    statusReports: decodeValue(StatusReports, data.statusReports),
    previews: decodeValue(PreviewSettings, data.previews),
    previewState: decodeValue(PreviewState, data.previewState),
    rebuildId: data.rebuild ?? "",
    readBuilds: () => decodeValue(StoredBuilds, data.builds) ?? { images: [] },
    hasValidSignature(key) {
      const actual = Buffer.from(data.signature ?? "", "base64");
      const expected = signatureOf(key, name, data.definition ?? "");
      return actual.length === expected.length && timingSafeEqual(actual, expected);
    },
  };
}

export async function listStoredSources(client: Client): Promise<StoredSource[]> {
  return (await client.list(secretKind, sourceSecretListOptions)).items.flatMap(
    (secret) => parseStoredSource(secret) ?? [],
  );
}

export const isPreview = ({ definition }: StoredSource): boolean => definition.previewOf !== undefined;

export function sourceTypeOf({ definition, status }: Pick<StoredSource, "definition" | "status">): SourceType {
  return definition.type ?? status.deployment?.type ?? (definition.project === undefined ? "manifests" : "compose");
}

/**
 * Versions before 0.2.1 stored no type, and detected it for each commit. A commit that they applied is detected again.
 */
export function typeToLoad(
  source: Pick<StoredSource, "definition" | "status">,
  isApplied: boolean,
): SourceType | undefined {
  const isStored = (source.definition.type ?? source.status.deployment) !== undefined;
  return isApplied && !isStored ? undefined : sourceTypeOf(source);
}

function stateOf({ pausedBy, revision, status }: StoredSource): SourceState {
  if (pausedBy !== undefined) return "Paused";
  if (status.revision !== revision || status.applying !== undefined) return "Syncing";
  if (status.build?.state === "running") return "Syncing";
  if (status.error !== undefined) return "Failed";
  // Commands wait while the state is Syncing, so drift must not hide a commit that does not serve yet.
  if (status.trial !== undefined && status.rollouts?.length) return "Syncing";
  if (status.drift.length > 0) return "Drifted";
  return status.rollouts?.length ? "Syncing" : "Synced";
}

/**
 * Converts a stored source to its API form. `checkedAt` is the time of the leader's last poll, which is not stored in
 * the Secret.
 */
export function toApiSource(stored: StoredSource, checkedAt?: string): Source {
  const { name, revision, pausedBy, status, definition } = stored;
  const { namespace, project, user, spec, credentials, variables } = definition;
  return {
    name,
    namespace,
    project,
    type: sourceTypeOf(stored),
    isDockerfileApp: definition.isDockerfileApp,
    user: user.name,
    spec: { ...spec, ...(spec.passwords && { passwords: withoutHashes(spec.passwords) }) },
    credentials: Object.keys(credentials),
    variables: Object.keys(variables).sort(),
    revision,
    pausedBy,
    state: stateOf(stored),
    checkedAt: checkedAt ?? status.changedAt,
    status: { ...status, trialUser: undefined },
    webhook: stored.webhook && { lastDelivery: stored.webhook.lastDelivery },
    commitStatus: stored.statusTarget && commitStatusSummary(stored.statusTarget, stored.statusReports),
    previews: stored.previews && previewSummary(stored.previews, stored.previewState),
  };
}

/** A user who may read a source may not be allowed to read Secrets. */
const withoutHashes = (passwords: Readonly<Record<string, string>>) =>
  Object.fromEntries(Object.entries(passwords).map(([host, lines]) => [host, lines.replace(/:.*/g, ":")]));
