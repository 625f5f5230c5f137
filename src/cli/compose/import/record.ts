/**
 * Records the progress of `wherry compose import` in a ConfigMap, so that it survives a power failure. See
 * ../DESIGN.md.
 */
import { z } from "zod";
import { objectName } from "../../../additions/compose/names.ts";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { findObject } from "../../../client/rest/object.ts";
import { configMapKind } from "../../../kinds/core/config_map.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { Cli } from "../../cli.ts";
import type { Target } from "../target.ts";

const ImportRecord = z.object({
  version: z.literal(1),
  phase: z.enum(["copying", "starting", "reverting", "done"]),
  /** The containers in start order, with their state before the import. */
  containers: z.array(
    z.object({
      id: z.string(),
      name: z.string(),
      restart: z.string(),
      isRunning: z.boolean(),
      startedAt: z.string(),
    }),
  ),
  /** The names of the PVCs that the import creates for Compose's named volumes. */
  claims: z.array(z.string()),
  /** The number of volumes to copy, including the anonymous volumes for the images' VOLUME paths. */
  copies: z.number(),
  /** The workloads that must be healthy after the import, because their containers were healthy before it. */
  expected: z.array(z.string()),
});
export type ImportRecord = z.infer<typeof ImportRecord>;

const nameOf = ({ name }: Target) => `wherry-import-${objectName(name)}`;
const pathOf = (target: Target) => resourcePath(configMapKind, target.namespace, nameOf(target));

/** Reads and writes the record. A write fails if another command has changed the record since the last access. */
export class RecordStore {
  readonly #cli: Cli;
  readonly #target: Target;
  #resourceVersion: string | undefined;

  constructor(cli: Cli, target: Target) {
    this.#cli = cli;
    this.#target = target;
  }

  async read(): Promise<ImportRecord | undefined> {
    const found = await findObject((await this.#cli.session()).api, pathOf(this.#target));
    this.#resourceVersion = found?.metadata?.resourceVersion;
    if (found === undefined) return undefined;
    try {
      return ImportRecord.parse(JSON.parse(String(fieldOf(found, "data", "record"))));
    } catch {
      throw new Error(
        `the ConfigMap ${nameOf(this.#target)} in ${this.#target.namespace} is not an import record that this version can read`,
      );
    }
  }

  async write(record: ImportRecord): Promise<void> {
    const { api } = await this.#cli.session();
    const resourceVersion = this.#resourceVersion;
    const metadata = { name: nameOf(this.#target), resourceVersion };
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata, data: { record: JSON.stringify(record) } };
    const stored = await api.json(
      resourceVersion === undefined
        ? { method: "POST", path: resourcePath(configMapKind, this.#target.namespace), body }
        : { method: "PUT", path: pathOf(this.#target), body },
    );
    this.#resourceVersion = String(fieldOf(stored, "metadata", "resourceVersion"));
  }

  async delete(): Promise<void> {
    const { api } = await this.#cli.session();
    const body = { preconditions: { resourceVersion: this.#resourceVersion } };
    await api.json({ method: "DELETE", path: pathOf(this.#target), body });
    this.#resourceVersion = undefined;
  }
}

/** Throws if an import is in progress, because a service must not start on a partially copied volume. */
export async function checkNoImportInProgress(cli: Cli, target: Target): Promise<void> {
  const record = await new RecordStore(cli, target).read().catch((error: unknown) => {
    if (!isForbidden(error)) throw error;
  });
  if (record?.phase === "copying" || record?.phase === "reverting")
    throw new Error(
      `an import of ${target.name} is running or was interrupted, so its volumes may be incomplete. To finish it, run "wherry compose import ${target.name}". To give it up, add --cancel`,
    );
}
