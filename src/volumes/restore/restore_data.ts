/** Restores the data of claims, images and dumps into a running cluster, and reports the progress. */

import type { Backup } from "../../backup/archive.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { objectsOf } from "../../backup/objects.ts";
import { describeError } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import type { Repository } from "../backup/repository.ts";
import { BackupContents, type ChosenSnapshot, imageFilter } from "./choose.ts";
import type { RestoreContext, RestoreSource } from "./context.ts";
import type { NodeMap } from "./node_map.ts";
import { downloadDump, listFiles, listSnapshots, loadImage } from "./operations.ts";
import { chooseNode, readyNodes, restoreClaim } from "./restore_claim.ts";
import type { Claim, Volume } from "./restored_claims.ts";

export interface ClaimTarget {
  readonly namespace: string;
  readonly name: string;
  readonly inPlace: boolean;
  readonly path?: string | undefined;
}

interface Opened {
  readonly repository: Repository;
  readonly contents: BackupContents;
  /** A node that can read the repository. */
  readonly reader: string;
}

const quoted = (text: string) => (/^[\w./:=@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

export class DataRestore {
  readonly #context: RestoreContext;
  readonly #path: string;
  readonly #nodeMap: NodeMap;
  readonly #opened: Opened;

  private constructor(context: RestoreContext, path: string, nodeMap: NodeMap, opened: Opened) {
    this.#context = context;
    this.#path = path;
    this.#nodeMap = nodeMap;
    this.#opened = opened;
  }

  /** The nodes read the repository, so the command needs no restic. Undefined if the backup has no volume data. */
  static async open(
    context: RestoreContext,
    { path, repository }: Pick<RestoreSource, "path" | "repository">,
    nodeMap: NodeMap,
  ): Promise<DataRestore | undefined> {
    if (repository === undefined) return undefined;
    const problems: string[] = [];
    for (const reader of await readyNodes(context))
      try {
        const contents = new BackupContents(
          path.slice(path.lastIndexOf("/") + 1),
          await context.caller.call(reader, listSnapshots, { repository }),
        );
        return new DataRestore(context, path, nodeMap, { repository, contents, reader });
      } catch (error) {
        problems.push(`node ${reader}: ${describeError(error)}`);
      }
    throw new BackupError(`the backup's volume data cannot be read, so nothing was restored: ${problems.join("; ")}`);
  }

  hasData(claim: Claim): boolean {
    return this.dataOf(claim.spec.volumeName ?? "") !== undefined;
  }

  dataOf(volumeName: string): ChosenSnapshot | undefined {
    return this.#opened.contents.volume(volumeName);
  }

  /** The entry at `path` in a saved volume ("" is its root), and the first of its direct children. */
  async files(volumeName: string, path: string) {
    const { repository, reader } = this.#opened;
    const snapshot = this.dataOf(volumeName)?.snapshot;
    if (snapshot === undefined) throw new BackupError(`${this.#path} has no data for the volume ${volumeName}`);
    return this.#context.caller.call(reader, listFiles, { repository, snapshot, path: path || undefined });
  }

  /** `claim` and `volumes` are from the backup. */
  async restoreClaim(claim: Claim, volumes: readonly Volume[], target: ClaimTarget): Promise<void> {
    const context = this.#context;
    const { repository, contents } = this.#opened;
    const { namespace = "", name } = claim.metadata;
    const volume = volumes.find(({ metadata }) => metadata.name === claim.spec.volumeName);
    const chosen = volume && contents.volume(volume.metadata.name);
    if (volume === undefined || chosen === undefined)
      throw new BackupError(
        `${this.#path} has no data for the claim ${namespace}/${name}: it was not a bound local volume, it was excluded, or its backups failed. Nothing was changed`,
      );
    const { inPlace, path, ...into } = target;
    const label = `persistentvolumeclaims/${into.name}`;
    for (const warning of chosen.warnings) await context.warn(`WARNING: ${label}: ${warning}`);
    const finish = [
      ...["wherry", "restore", this.#path, "--namespace", namespace],
      ...(into.namespace === namespace ? ["--volume", name] : ["--new-name", into.namespace]),
      ...(into.name === name ? [] : ["--new-name", into.name]),
      ...(path === undefined ? [] : ["--path", path]),
      "--in-place",
    ];
    const { snapshot } = chosen;
    const request = { repository, snapshot, claim, volume, savedOn: snapshot.label.node, into, inPlace, path };
    const progress = context.progress(label);
    const restored = await restoreClaim(
      context,
      { ...request, nodeMap: this.#nodeMap, finish: finish.map(quoted).join(" ") },
      { onProgress: progress.show, report: (line) => void progress.clear().then(() => context.warn(line)) },
    ).finally(progress.clear);
    const { bytes, nodeName, trashPath, keptSnapshot } = restored;
    const what = path === undefined ? `its data (${formatBytes(bytes)})` : path;
    await context.print(`${label} restored with ${what} on node ${nodeName}`);
    if (trashPath !== undefined)
      await context.print(`The replaced data is in the trash of node ${nodeName}: ${trashPath}`);
    if (keptSnapshot !== undefined) await context.print(`The replaced data is kept as the snapshot ${keptSnapshot}`);
  }

  /** Loads the saved images that `objects` name. Returns false if one could not be loaded. */
  async restoreImages(objects: unknown): Promise<boolean> {
    const context = this.#context;
    const { repository, contents } = this.#opened;
    const isUsed = imageFilter(() => objects);
    let isComplete = true;
    for (const { snapshot, image, node } of contents.images(isUsed).filter((each) => isUsed(each.image)))
      try {
        const nodeName = await chooseNode(context, this.#nodeMap, node);
        const { isLoaded } = await context.caller.call(nodeName, loadImage, { repository, snapshot, image });
        if (isLoaded) await context.print(`image ${image} restored on node ${nodeName}`);
      } catch (error) {
        isComplete = false;
        await context.warn(`error: image ${image} could not be restored: ${describeError(error)}`);
      }
    return isComplete;
  }

  /** The saved output of a pod's dump command. */
  async readDump(namespace: string, podName: string): Promise<AsyncIterable<Uint8Array>> {
    const context = this.#context;
    const { repository, contents, reader } = this.#opened;
    const dumps = contents.dumps();
    const dump = dumps.find(({ pod }) => pod === `${namespace}/${podName}`);
    if (dump === undefined)
      throw new BackupError(
        `${this.#path} has no dump of the pod ${namespace}/${podName}. It has dumps of: ${dumps.map(({ pod }) => pod).join(", ") || "no pod"}`,
      );
    const request = { repository, snapshot: dump.snapshot };
    return context.caller.download(reader, downloadDump, request, new AbortController().signal);
  }
}

/** The claims of a namespace, and all volumes, in the backup. */
export function claimsInBackup(
  backup: Backup,
  namespace: string,
  revision: number | undefined,
  random: Random,
): { readonly claims: readonly Claim[]; readonly volumes: readonly Volume[] } {
  const { objects, volumes } = objectsOf(backup, namespace, revision, random);
  // Sound: stored objects were validated against their kinds' schemas.
  const claims = objects.flatMap(({ plural, object }) =>
    plural === "persistentvolumeclaims" ? [object as unknown as Claim] : [],
  );
  return { claims, volumes: volumes.map(({ object }) => object as unknown as Volume) };
}
