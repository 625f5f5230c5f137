/**
 * Records the progress of `wherry compose import` in a ConfigMap, so that it survives a power failure. See
 * DESIGN.md.
 */
import {
  type ImportRecord,
  importRecordName,
  importRecordPath,
  parseImportRecord,
  throwIfImportInProgress,
} from "../../apps/load/project/import_record.ts";
import { resourcePath } from "../../client/rest/api_connection.ts";
import { findObject } from "../../client/rest/object.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { fieldOf } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import type { TargetProject } from "./target.ts";

export type { ImportRecord };

/**
 * Reads and writes the record. A write fails if another command has changed the record since this store last read or
 * wrote it.
 */
export class ImportRecordStore {
  readonly #cli: Cli;
  readonly #target: TargetProject;
  #resourceVersion: string | undefined;

  constructor(cli: Cli, target: TargetProject) {
    this.#cli = cli;
    this.#target = target;
  }

  async read(): Promise<ImportRecord | undefined> {
    const found = await findObject((await this.#cli.session()).api, importRecordPath(this.#target));
    this.#resourceVersion = found?.metadata?.resourceVersion;
    return found && parseImportRecord(found, this.#target);
  }

  async write(record: ImportRecord): Promise<void> {
    const { api } = await this.#cli.session();
    const resourceVersion = this.#resourceVersion;
    const metadata = { name: importRecordName(this.#target), resourceVersion };
    const body = { apiVersion: "v1", kind: "ConfigMap", metadata, data: { record: JSON.stringify(record) } };
    const stored = await api.json(
      resourceVersion === undefined
        ? { method: "POST", path: resourcePath(configMapKind, this.#target.namespace), body }
        : { method: "PUT", path: importRecordPath(this.#target), body },
    );
    this.#resourceVersion = String(fieldOf(stored, "metadata", "resourceVersion"));
  }

  async delete(): Promise<void> {
    const { api } = await this.#cli.session();
    const body = { preconditions: { resourceVersion: this.#resourceVersion } };
    await api.json({ method: "DELETE", path: importRecordPath(this.#target), body });
    this.#resourceVersion = undefined;
  }
}

/** Throws if an import is in progress, because a service must not start on a partially copied volume. */
export async function checkNoImportInProgress(cli: Cli, target: TargetProject): Promise<void> {
  await throwIfImportInProgress((await cli.session()).api, target);
}
