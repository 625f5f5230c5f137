/**
 * Runs StorageVersionMigrations, one at a time. A migration pass sends an empty patch for each object. The API server
 * rewrites the object only if its storage version or encryption key is outdated. A pass is therefore safe to repeat, so
 * a new leader simply restarts an unfinished migration.
 */

import { type ControllerOptions, runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { rfc3339, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import {
  customResourceDefinitionKind,
  isConditionTrue,
  setCondition,
} from "../../kinds/apiextensions/custom_resource_definition.ts";
import type { CustomResourceDefinition } from "../../kinds/apiextensions/definition_messages.ts";
import { type AnyKind, apiVersionOf, isPrimaryVersion, mutableCopy, type Observed } from "../../kinds/kind.ts";
import { isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import {
  groupResourceText,
  isInState,
  type MigrationState,
  type StorageVersionMigration,
  storageVersionMigrationKind,
} from "../../kinds/storagemigration/storage_version_migration.ts";
import type { ControlContext } from "../context.ts";
import { jsonEqual } from "../json_equal.ts";

type Context = ControlContext & { readonly kinds: KindRegistry };
type Migration = Observed<StorageVersionMigration>;
type Definition = Observed<CustomResourceDefinition>;

/**
 * How long to wait for the resource to be served. A migration may be applied together with its CRD, and the CRD is
 * served a moment later.
 */
const discoveryTimeoutMs = 60_000;
/**
 * How long to wait before rewriting custom resources. This gives the other API servers time to see the CRD's new
 * storage version and stop writing the old version.
 */
const crdPropagationDelayMs = 5_000;
const retryMs = 10_000;
const retryTimeoutMs = 10 * 60_000;
/**
 * A special queue key. Reconciling it resets the StorageMigrating condition of each CRD whose migration was deleted
 * while running. The slash keeps the key from colliding with a migration's name.
 */
const clearAbandonedKey = "/abandoned";
const migratingCondition = "StorageMigrating";

const reasons: Readonly<Record<MigrationState, string>> = {
  Running: "MigrationRunning",
  Succeeded: "StorageVersionMigrationSucceeded",
  Failed: "StorageVersionMigrationFailed",
};

const isFinished = ({ status }: Migration): boolean => isInState(status, "Succeeded") || isInState(status, "Failed");
const isTemporary = (error: unknown): boolean =>
  !(error instanceof StatusError) || error.code >= 500 || [409, 410, 429].includes(error.code);

export function runStorageMigrations(context: Context, signal: AbortSignal): Promise<void> {
  const { informers, clock } = context;
  const migrations = informers.of(storageVersionMigrationKind);
  const definitions = informers.of(customResourceDefinitionKind);
  const queue = new WorkQueue(clock);
  /** The monotonic time of each migration's first failed pass, keyed by UID. */
  const failingSinceMs = new Map<string, number>();
  migrations.on({
    add: ({ metadata }) => queue.add(metadata.name),
    delete: ({ metadata }) => {
      failingSinceMs.delete(metadata.uid);
      queue.add(clearAbandonedKey);
    },
  });
  queue.add(clearAbandonedKey);

  const clearAbandoned = async () => {
    const active = migrations.list().filter((each) => !isFinished(each));
    const migratingResources = new Set(active.map(({ spec }) => groupResourceText(spec.resource)));
    for (const definition of definitions.list())
      if (isConditionTrue(definition, migratingCondition) && !migratingResources.has(definition.metadata.name))
        await setDefinitionMigrationState(
          context,
          definition,
          "Failed",
          "the migration was deleted before it finished",
        );
  };

  const reconcile: ControllerOptions["reconcile"] = async (name) => {
    if (name === clearAbandonedKey) return clearAbandoned();
    const migration = migrations.get(undefined, name);
    if (migration === undefined || isFinished(migration)) return;
    const { uid } = migration.metadata;
    const isCancelled = () => signal.aborted || migrations.get(undefined, name)?.metadata.uid !== uid;
    try {
      if (await migrate(context, migration, signal, isCancelled)) return;
    } catch (error) {
      if (isCancelled()) return;
      const sinceMs = failingSinceMs.get(uid) ?? clock.monotonicMs();
      failingSinceMs.set(uid, sinceMs);
      const errorText = describeError(error);
      if (!isTemporary(error) || clock.monotonicMs() - sinceMs >= retryTimeoutMs)
        return markFailed(context, migration, errorText);
      await setMigrationState(context, migration, "Running", `retrying: ${errorText}`);
    }
    return { requeueAfterMs: retryMs };
  };
  const synced = [migrations.synced, definitions.synced];
  return runController({ ...context, name: "storage-version-migrator", queue, synced, workers: 1, reconcile }, signal);
}

/**
 * Runs one migration pass over all objects of the resource. Returns true if the migration is complete, or false if
 * another pass is needed.
 */
async function migrate(
  context: Context,
  migration: Migration,
  signal: AbortSignal,
  isCancelled: () => boolean,
): Promise<boolean> {
  const { client, clock } = context;
  const resource = groupResourceText(migration.spec.resource);
  const kind = kindOf(context, migration);
  if (kind === undefined) {
    if (clock.now() - Date.parse(migration.metadata.creationTimestamp) < discoveryTimeoutMs) return false;
    throw new StatusError(
      404,
      "NotFound",
      `this cluster does not store the resource ${resource}. Use a plural name from "kubectl api-resources"`,
    );
  }
  if (kind.verbs?.includes("patch") === false)
    throw new StatusError(405, "MethodNotAllowed", `the resource ${resource} is not stored, so it needs no migration`);
  const definitionBefore = await findDefinition(context, migration);
  if (!isInState(migration.status, "Running"))
    await setMigrationState(context, migration, "Running", `rewriting ${resource}`);
  if (definitionBefore !== undefined) {
    await setDefinitionMigrationState(
      context,
      definitionBefore,
      "Running",
      `migration ${migration.metadata.name} is running`,
    );
    await sleep(clock, crdPropagationDelayMs, signal);
    if (
      kindOf(context, migration)?.versions?.storedVersion !==
      apiVersionOf(kind.group, storageVersionOf(definitionBefore))
    )
      return false;
  }
  const { items, resourceVersion } = await client.listAll(kind);
  for (const { metadata } of items) {
    if (isCancelled()) return false;
    await rewrite(context, kind, metadata);
  }
  if (definitionBefore !== undefined) {
    const definitionAfter = await client.get(customResourceDefinitionKind, { name: resource });
    // Run another pass if the CRD changed during this pass, because its storage version may be different now.
    if (
      definitionAfter.metadata.uid !== definitionBefore.metadata.uid ||
      definitionAfter.metadata.generation !== definitionBefore.metadata.generation
    )
      return false;
    await setDefinitionMigrationState(
      context,
      definitionAfter,
      "Succeeded",
      `all objects are stored as ${storageVersionOf(definitionAfter)}`,
    );
  }
  await setMigrationState(
    context,
    migration,
    "Succeeded",
    `checked ${items.length} ${resource}, and rewrote the outdated ones`,
    resourceVersion,
  );
  return true;
}

async function rewrite({ client }: Context, kind: AnyKind, { namespace, name }: Migration["metadata"]): Promise<void> {
  try {
    await client.patch(kind, { namespace, name }, "application/merge-patch+json", {});
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    // Ignore a 404 only if it names this object, which means that the object was deleted. A 404 can have other causes,
    // such as an API version that is no longer served.
    if (isNotFound(error) && error.details?.name === name) return;
    const object = namespace ? `${namespace}/${name}` : name;
    throw new StatusError(error.code, error.reason, `cannot rewrite ${object}: ${error.message}`);
  }
}

function kindOf({ kinds }: Context, { spec: { resource } }: Migration): AnyKind | undefined {
  const versions = kinds.kinds.filter(({ group, plural }) => group === resource.group && plural === resource.resource);
  return versions.find(isPrimaryVersion) ?? versions[0];
}

const storageVersionOf = ({ spec }: Definition): string => spec.versions.find(({ storage }) => storage)?.name ?? "";

async function findDefinition(context: Context, migration: Migration): Promise<Definition | undefined> {
  const { custom } = kindOf(context, migration) ?? {};
  if (custom === undefined || custom.builtIn !== undefined) return undefined;
  return context.client.get(customResourceDefinitionKind, { name: custom.crdName });
}

/**
 * Sets the CRD's StorageMigrating condition. On success, also removes the old versions from `storedVersions`, so that
 * the user can remove them from the CRD's spec.
 */
async function setDefinitionMigrationState(
  { client, clock }: Context,
  definition: Definition,
  state: MigrationState,
  message: string,
): Promise<void> {
  const next = mutableCopy(definition);
  const status = state === "Running" ? "True" : "False";
  setCondition(next, { type: migratingCondition, status, reason: `Migration${state}`, message }, clock.now());
  if (state === "Succeeded") next.status.storedVersions = [storageVersionOf(definition)];
  if (!jsonEqual(next.status, definition.status)) await client.updateStatus(customResourceDefinitionKind, next);
}

async function markFailed(context: Context, migration: Migration, errorText: string): Promise<void> {
  const definition = await findDefinition(context, migration);
  if (definition !== undefined) await setDefinitionMigrationState(context, definition, "Failed", errorText);
  await setMigrationState(context, migration, "Failed", `${errorText}. To try again, create a new migration`);
}

async function setMigrationState(
  { client, clock }: Context,
  { metadata }: Migration,
  state: MigrationState,
  text: string,
  resourceVersion?: string,
): Promise<void> {
  const current = await client.get(storageVersionMigrationKind, { name: metadata.name });
  if (current.metadata.uid !== metadata.uid || isFinished(current)) return;
  const next = mutableCopy(current);
  const reason = reasons[state];
  const message = text.slice(0, 4096);
  const types = state === "Running" ? [state] : ["Running", state];
  const others = (next.status.conditions ?? []).filter(({ type }) => !types.includes(type));
  const updatedConditions = types.map((type) => {
    const status = type === state ? "True" : "False";
    const old = current.status.conditions?.find((each) => each.type === type && each.status === status);
    return { type, status, reason, message, lastTransitionTime: old?.lastTransitionTime ?? rfc3339(clock.now()) };
  });
  next.status.conditions = [...others, ...updatedConditions];
  if (resourceVersion !== undefined) next.status.resourceVersion ||= resourceVersion;
  if (!jsonEqual(next.status, current.status)) await client.updateStatus(storageVersionMigrationKind, next);
}
