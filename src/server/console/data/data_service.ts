/**
 * Serves `/wherry/v1/data/`, through which the console manages volumes, backups and the trash (deleted data that can
 * still be recovered). DESIGN.md describes the permissions.
 */

import type { Authorizer } from "../../../api/authorization.ts";
import type { Identity } from "../../../api/core.ts";
import { readJson } from "../../../api/http/wherry/json_body.ts";
import { backupApiPath } from "../../../data/backup/archive.ts";
import { BackupError, OverridableError } from "../../../data/backup/backup_error.ts";
import { removeSchedule } from "../../../data/volumes/backup/schedule_objects.ts";
import { type VolumeCluster, volumeClusterFromApi } from "../../../data/volumes/cluster.ts";
import { isMissingPrimaryData, listDeletions, purgeDeletion } from "../../../data/volumes/trash/deletions.ts";
import { purgeFromTrash, recoverFromTrash } from "../../../data/volumes/trash/operations.ts";
import { withArrivedVolumes } from "../../../data/volumes/undelete/purge_selection.ts";
import { undelete } from "../../../data/volumes/undelete/undelete.ts";
import { DiskError } from "../../../env/disk.ts";
import type { Env } from "../../../env/env.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { type DataJob, dataPath } from "../../../wherry_api/storage/data_api.ts";
import type { Caller } from "../../api/caller_routes.ts";
import { withBackupVerdict } from "./backup_verdict.ts";
import type { BackupContext } from "./context.ts";
import { Destinations } from "./destinations.ts";
import { Jobs, type JobsOptions, type JobWork } from "./jobs.ts";
import { type CanSeeNamespace, visibleTrash, visibleVolumes } from "./listings.ts";
import * as requests from "./requests.ts";
import { prepareRestore, previewRestore } from "./restore.ts";
import { prepareBackup } from "./run_backup.ts";
import { listBackupContents, listFilesInBackup } from "./saved_backups.ts";
import { backupsOverview, changeSchedule, generateKey } from "./schedule.ts";

export interface DataServiceOptions extends JobsOptions, Pick<Env, "disk" | "httpClient"> {
  readonly authorizer: Authorizer;
  /** Cluster access with the server's own rights. It is used only to list the volumes and the trash. */
  readonly adminAccess: VolumeCluster;
}

export class DataService {
  readonly #options: DataServiceOptions;
  readonly #jobs: Jobs;
  readonly #destinations: Destinations;
  #decryptionQueueTail: Promise<unknown> = Promise.resolve();

  constructor(options: DataServiceOptions) {
    this.#options = options;
    this.#jobs = new Jobs(options);
    this.#destinations = new Destinations(options);
  }

  /** Handles a request. Throws StatusError if it fails. */
  async serve(request: Request, caller: Caller): Promise<Response> {
    try {
      const result = await this.#route(request, caller);
      return Response.json(result ?? {}, { headers: { "cache-control": "no-store" } });
    } catch (error) {
      if (error instanceof OverridableError) {
        const causes = [{ reason: "OverrideRequired", field: error.option, message: error.message }];
        throw new StatusError(409, "Conflict", error.message, { causes });
      }
      if (error instanceof BackupError || error instanceof DiskError)
        throw new StatusError(409, "Conflict", error.message);
      throw error;
    }
  }

  async #route(request: Request, caller: Caller): Promise<unknown> {
    const { adminAccess, clock } = this.#options;
    const { identity } = caller;
    const { pathname, searchParams } = new URL(request.url);
    const route = `${request.method} ${pathname.slice(dataPath.length)}`;
    const startJob = (kind: DataJob["kind"], { subject, work }: { subject: string; work: JobWork }) =>
      this.#jobs.start({ kind, subject, user: identity.name }, work);
    const backupContext = () => this.#backupContext(caller);
    switch (route) {
      case "GET /volumes": {
        const volumes = await visibleVolumes(
          adminAccess,
          this.#namespaceFilterFor(identity),
          searchParams.get("namespace") || undefined,
          searchParams.get("project") || undefined,
        );
        return withBackupVerdict(adminAccess.client, this.#destinations, volumes);
      }
      case "GET /trash":
        return visibleTrash(adminAccess, this.#namespaceFilterFor(identity));
      case "GET /jobs": {
        const maySeeAllJobs = this.#mayCreate(identity, "backups");
        return { items: (await this.#jobs.list()).filter(({ user }) => maySeeAllJobs || user === identity.name) };
      }
      case "POST /trash/undelete": {
        const options = await readJson(request, requests.UndeleteRequest);
        const deletion = await this.#findDeletion(caller, recoverFromTrash.name, options.id);
        if ("nodeName" in deletion)
          throw new StatusError(
            400,
            "BadRequest",
            `Saved files cannot be undeleted. Run: wherry files ${deletion.app}`,
          );
        const { kind, namespace, name } = deletion;
        const cluster = volumeClusterFromApi(caller.api, clock);
        return startJob("undelete", {
          subject: kind === "namespace" ? `namespace ${name}` : kind === "pvc" ? `volume ${namespace}/${name}` : name,
          work: ({ print, warn }) =>
            undelete({ ...cluster, print, warn, progress: print }, { kind, namespace, name, ...options }),
        });
      }
      case "POST /trash/purge": {
        const { id } = await readJson(request, requests.PurgeRequest);
        const deletion = await this.#findDeletion(caller, purgeFromTrash.name, id);
        const cluster = volumeClusterFromApi(caller.api, clock);
        if (!("nodeName" in deletion)) return purgeDeletion(cluster, await withArrivedVolumes(cluster, deletion));
        return void (await cluster.nodeRpc.call(deletion.nodeName, purgeFromTrash, { id }));
      }
      case "GET /backups":
        return backupsOverview(backupContext());
      case "POST /backups":
        return startJob("backup", await prepareBackup(backupContext()));
      case "PUT /backups/schedule":
        return changeSchedule(backupContext(), await readJson(request, requests.ScheduleRequest));
      case "DELETE /backups/schedule":
        return removeSchedule(backupContext().client);
      case "POST /backups/key":
        this.#requireBackupPermission(identity);
        return generateKey();
      case "POST /backups/contents":
        return listBackupContents(backupContext(), await readJson(request, requests.ContentsRequest));
      case "POST /backups/files":
        return listFilesInBackup(backupContext(), await readJson(request, requests.FilesRequest));
      case "POST /backups/preview":
        return previewRestore(backupContext(), await readJson(request, requests.RestoreRequest));
      case "POST /backups/restore":
        return startJob(
          "restore",
          await prepareRestore(backupContext(), await readJson(request, requests.RestoreRequest)),
        );
      default:
        throw new StatusError(404, "NotFound", `this server has no route ${request.method} ${pathname}`);
    }
  }

  #mayCreate(identity: Identity, resource: string, name?: string): boolean {
    return this.#options.authorizer.decide({ identity, verb: "create", group: "wherry", resource, name }).allowed;
  }

  #namespaceFilterFor(identity: Identity): CanSeeNamespace {
    const listPvcs = { identity, verb: "list", group: "", resource: "persistentvolumeclaims" };
    return (namespace) => this.#options.authorizer.decide({ ...listPvcs, namespace }).allowed;
  }

  #requireBackupPermission(identity: Identity): void {
    if (this.#mayCreate(identity, "backups")) return;
    const reason = `a backup contains every Secret of the cluster, and "${identity.name}" may not create backups.wherry`;
    throw new StatusError(403, "Forbidden", `Only cluster administrators can use backups: ${reason}.`);
  }

  #backupContext({ identity, api }: Caller): BackupContext {
    this.#requireBackupPermission(identity);
    const { clock, random, disk, stopSignal } = this.#options;
    return {
      ...volumeClusterFromApi(api, clock),
      api,
      random,
      disk,
      stopSignal,
      destinations: this.#destinations,
      createArchive: (hasVolumeData) =>
        api.stream({ method: "GET", path: backupApiPath(hasVolumeData), accept: "*/*" }, stopSignal),
      withDecryptionLock: (work) => {
        const result = this.#decryptionQueueTail.then(work);
        // Discard the result, so that the promise chain does not keep a decrypted backup in memory.
        this.#decryptionQueueTail = result.then(() => undefined).catch(() => undefined);
        return result;
      },
    };
  }

  /**
   * Returns the trash item ("deletion") with this ID. Throws if the user may not perform `operation`, or if a purge
   * could miss data on an unreachable node.
   */
  async #findDeletion({ identity, api }: Caller, operation: string, id: string) {
    if (!this.#mayCreate(identity, "volumeoperations", operation)) {
      const reason = `"${identity.name}" may not create volumeoperations.wherry. Ask an administrator before it expires`;
      throw new StatusError(403, "Forbidden", `Only cluster administrators can change the trash: ${reason}.`);
    }
    const { deletions, savedFiles, unreachableNodes } = await listDeletions(
      volumeClusterFromApi(api, this.#options.clock),
    );
    const files = savedFiles.find((each) => each.id === id);
    if (files !== undefined) return files;
    const deletion = deletions.find((each) => each.id === id);
    if (deletion === undefined)
      throw new StatusError(410, "Gone", "This is no longer in the trash: it expired, or was purged or undeleted.");
    const mayHaveUnreachableData = unreachableNodes.size > 0 && isMissingPrimaryData(deletion);
    if (operation !== purgeFromTrash.name || !mayHaveUnreachableData) return deletion;
    const nodes = [...unreachableNodes.keys()].join(", ");
    throw new StatusError(409, "Conflict", `Nothing was purged, because an unreachable node may have data: ${nodes}.`);
  }
}
