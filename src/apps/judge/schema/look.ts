/** Reads an app's catalogs before a release and at its failure, and compares them. See DESIGN.md. */

import { gunzipSync, gzipSync } from "node:zlib";
import * as z from "zod/mini";
import { withinTime } from "../../../env/clock.ts";
import { canonicalJson } from "../../../lib/json/fields.ts";
import { databaseRequest } from "../../../wherry_api/deploy/database_api.ts";
import { Catalog, catalogLimitMs } from "../../../wherry_api/deploy/database_catalog.ts";
import { objectName } from "../../compose/project/names.ts";
import type { DeployContext } from "../../model/api/context.ts";
import type { DeploymentId, RecordedService } from "../../model/record/record.ts";
import { readCatalogs, writeCatalogs } from "../../model/releases/content.ts";
import { breakingChanges } from "./changes.ts";

type Context = Pick<DeployContext, "api" | "clock">;

const StoredCatalogs = z.array(
  z.object({
    service: z.string(),
    /** The volumes that the service had. */
    storage: z.string(),
    major: z.optional(z.int()),
    catalog: Catalog,
  }),
);
type StoredCatalogs = z.infer<typeof StoredCatalogs>;

const maxExpandedBytes = 64 * 2 ** 20;

const isSql = ({ description: { engine, isOneShot }, isRemoved }: RecordedService) =>
  engine !== undefined && engine !== "redis" && !isOneShot && !isRemoved;

/** Leaves out a service that does not answer in time, or that the caller may not ask. */
async function readNow({ api, clock }: Context, id: DeploymentId, services: readonly RecordedService[]) {
  const read = async ({ name: service, mounts, description }: RecordedService): Promise<StoredCatalogs> => {
    const request = databaseRequest("catalog", { namespace: id.namespace, app: objectName(id.name), service });
    const answer = api.json(request).catch(() => undefined);
    const catalog = Catalog.safeParse(await withinTime(clock, catalogLimitMs, answer)).data;
    const storage = canonicalJson(mounts.flatMap(({ backing, isWritable }) => (isWritable ? backing : [])));
    return catalog === undefined ? [] : [{ service, storage, major: description.major, catalog }];
  };
  return (await Promise.all(services.filter(isSql).map(read))).flat();
}

/** Stores the catalogs with the release that is about to be replaced. Never throws. */
export async function keepCatalogs(
  context: Context,
  id: DeploymentId,
  fallback: number,
  services: readonly RecordedService[],
): Promise<void> {
  const catalogs = id.type === "compose" ? await readNow(context, id, services) : [];
  if (catalogs.length === 0) return;
  await writeCatalogs(context.api, id, fallback, gzipSync(JSON.stringify(catalogs))).catch(() => undefined);
}

async function readKept({ api }: Context, id: DeploymentId, fallback: number): Promise<StoredCatalogs> {
  try {
    const json = gunzipSync(await readCatalogs(api, id, fallback), { maxOutputLength: maxExpandedBytes });
    return StoredCatalogs.parse(JSON.parse(json.toString()));
  } catch {
    return [];
  }
}

const maxClauseLength = 100;

/** Names the first change that `fallback` cannot bear. Undefined if there is none, or if a catalog is missing. */
export async function describeBreakingChange(
  context: Context,
  id: DeploymentId,
  fallback: number,
  services: readonly RecordedService[],
): Promise<string | undefined> {
  const kept = services.some(isSql) ? await readKept(context, id, fallback) : [];
  const known = services.filter(({ name }) => kept.some(({ service }) => service === name));
  const [first, ...others] = (await readNow(context, id, known)).flatMap((now) => {
    const before = kept.find(({ service }) => service === now.service);
    // A rollback goes back to the old volumes, unless a major upgrade has copied them.
    const hasSameData = before?.storage === now.storage || before?.major !== now.major;
    return before && hasSameData ? breakingChanges(now.service, before.catalog, now.catalog) : [];
  });
  if (first === undefined) return undefined;
  // The app chooses its names, and the advice must still fit in the release's entry.
  const printable = first.replace(/\p{Cc}/gu, " ");
  const clause = printable.length > maxClauseLength ? `${printable.slice(0, maxClauseLength)}...` : printable;
  return others.length === 0 ? clause : `${clause} (1 of ${others.length + 1} such changes)`;
}
