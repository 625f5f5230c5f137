/** Restores the data of claims, images and dumps into a running cluster, and reports the progress. */
import { BackupError } from "../../backup/backup_error.ts";
import { objectsOf } from "../../backup/objects.ts";
import { describeError } from "../../env/log.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import type { Repository } from "../../volumes/backup/repository.ts";
import type { VolumeCluster } from "../../volumes/operations/cluster.ts";
import { BackupContents, imageFilter } from "../../volumes/restore/choose.ts";
import type { NodeMap } from "../../volumes/restore/node_map.ts";
import { downloadDump, listSnapshots, loadImage, type RestoreProgress } from "../../volumes/restore/operations.ts";
import { describeProgress } from "../../volumes/restore/progress.ts";
import { chooseNode, readyNodes, restoreClaim } from "../../volumes/restore/restore_claim.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { baseName } from "../path.ts";
import { volumeCluster } from "../volumes/volume_cluster.ts";
import type { RestoreSource } from "./restore_source.ts";
import type { Claim, Volume } from "./restored_claims.ts";

export interface ClaimTarget {
  readonly namespace: string;
  readonly name: string;
  readonly inPlace: boolean;
  readonly path?: string | undefined;
}

interface Opened {
  readonly cluster: VolumeCluster;
  readonly repository: Repository;
  readonly contents: BackupContents;
  /** A node that can read the repository. */
  readonly reader: string;
}

/** Without a terminal, progress is printed as lines, and less often. */
const lineEveryMs = 10_000;
const quoted = (text: string) => (/^[\w./:=@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

export class DataRestore {
  readonly #cli: Cli;
  readonly #path: string;
  readonly #nodeMap: NodeMap;
  readonly #opened: Opened;

  private constructor(cli: Cli, path: string, nodeMap: NodeMap, opened: Opened) {
    this.#cli = cli;
    this.#path = path;
    this.#nodeMap = nodeMap;
    this.#opened = opened;
  }

  /** The nodes read the repository, so the command needs no restic. Undefined if the backup has no volume data. */
  static async open(cli: Cli, { path, repository }: RestoreSource, nodeMap: NodeMap): Promise<DataRestore | undefined> {
    if (repository === undefined) return undefined;
    const cluster = await volumeCluster(cli);
    const problems: string[] = [];
    for (const reader of await readyNodes(cluster))
      try {
        const contents = new BackupContents(
          baseName(path),
          await cluster.caller.call(reader, listSnapshots, { repository }),
        );
        return new DataRestore(cli, path, nodeMap, { cluster, repository, contents, reader });
      } catch (error) {
        problems.push(`node ${reader}: ${describeError(error)}`);
      }
    throw new BackupError(`the backup's volume data cannot be read, so nothing was restored: ${problems.join("; ")}`);
  }

  hasData(claim: Claim): boolean {
    return this.#opened.contents.volume(claim.spec.volumeName ?? "") !== undefined;
  }

  /** `claim` and `volumes` are from the backup. */
  async restoreClaim(claim: Claim, volumes: readonly Volume[], target: ClaimTarget): Promise<void> {
    const cli = this.#cli;
    const { cluster, repository, contents } = this.#opened;
    const { namespace = "", name } = claim.metadata;
    const volume = volumes.find(({ metadata }) => metadata.name === claim.spec.volumeName);
    const chosen = volume && contents.volume(volume.metadata.name);
    if (volume === undefined || chosen === undefined)
      throw new BackupError(
        `${this.#path} has no data for the claim ${namespace}/${name}: it was not a bound local volume, it was excluded, or its backups failed. Nothing was changed`,
      );
    const { inPlace, path, ...into } = target;
    const label = `persistentvolumeclaims/${into.name}`;
    for (const warning of chosen.warnings) await cli.warn(`WARNING: ${label}: ${warning}`);
    const finish = [
      ...["wherry", "restore", this.#path, "--namespace", namespace],
      ...(into.namespace === namespace ? ["--volume", name] : ["--new-name", into.namespace]),
      ...(into.name === name ? [] : ["--new-name", into.name]),
      ...(path === undefined ? [] : ["--path", path]),
      "--in-place",
    ];
    const { snapshot } = chosen;
    const request = { repository, snapshot, claim, volume, savedOn: snapshot.label.node, into, inPlace, path };
    const progress = this.#progress(label);
    const restored = await restoreClaim(
      cluster,
      { ...request, nodeMap: this.#nodeMap, finish: finish.map(quoted).join(" ") },
      { onProgress: progress.show, report: (line) => void progress.clear().then(() => cli.warn(line)) },
    ).finally(progress.clear);
    const { bytes, nodeName, trashPath, keptSnapshot } = restored;
    const what = path === undefined ? `its data (${formatBytes(bytes)})` : path;
    await cli.print(`${label} restored with ${what} on node ${nodeName}`);
    if (trashPath !== undefined) await cli.print(`The replaced data is in the trash of node ${nodeName}: ${trashPath}`);
    if (keptSnapshot !== undefined) await cli.print(`The replaced data is kept as the snapshot ${keptSnapshot}`);
  }

  /** Loads the saved images that `objects` name. Returns false if one could not be loaded. */
  async restoreImages(objects: unknown): Promise<boolean> {
    const { cluster, repository, contents } = this.#opened;
    const isUsed = imageFilter(() => objects);
    let isComplete = true;
    for (const { snapshot, image, node } of contents.images(isUsed).filter((each) => isUsed(each.image)))
      try {
        const nodeName = await chooseNode(cluster, this.#nodeMap, node);
        const { isLoaded } = await cluster.caller.call(nodeName, loadImage, { repository, snapshot, image });
        if (isLoaded) await this.#cli.print(`image ${image} restored on node ${nodeName}`);
      } catch (error) {
        isComplete = false;
        await this.#cli.warn(`error: image ${image} could not be restored: ${describeError(error)}`);
      }
    return isComplete;
  }

  /** Writes the saved output of a pod's dump command to standard output. */
  async writeDump(namespace: string, podName: string): Promise<void> {
    const { cluster, repository, contents, reader } = this.#opened;
    const dumps = contents.dumps();
    const dump = dumps.find(({ pod }) => pod === `${namespace}/${podName}`);
    if (dump === undefined)
      throw new BackupError(
        `${this.#path} has no dump of the pod ${namespace}/${podName}. It has dumps of: ${dumps.map(({ pod }) => pod).join(", ") || "no pod"}`,
      );
    const request = { repository, snapshot: dump.snapshot };
    for await (const chunk of await cluster.caller.download(
      reader,
      downloadDump,
      request,
      new AbortController().signal,
    ))
      await this.#cli.env.terminal.write(chunk);
  }

  #progress(label: string) {
    const { terminal } = this.#cli.env;
    const write = (text: string) => terminal.writeError(text).catch(() => undefined);
    let [printedMs, isShown] = [0, false];
    return {
      show(progress: RestoreProgress) {
        const line = `${label}: ${describeProgress(progress)}`;
        if (terminal.outputIsTerminal) {
          isShown = true;
          void write(`\r\u001b[K${line}`);
        } else if (progress.elapsedMs - printedMs >= lineEveryMs) {
          printedMs = progress.elapsedMs;
          void write(`${line}\n`);
        }
      },
      async clear() {
        if (!isShown) return;
        isShown = false;
        await write("\r\u001b[K");
      },
    };
  }
}

/** Finds a claim, and all volumes, in the backup. */
export function claimInBackup(
  { env }: Cli,
  { backup }: RestoreSource,
  {
    namespace,
    name,
    revision,
  }: { readonly namespace: string; readonly name: string; readonly revision?: number | undefined },
): { readonly claim: Claim; readonly volumes: readonly Volume[] } {
  const { objects, volumes } = objectsOf(backup, namespace, revision, env.random);
  // Sound: stored objects were validated against their kinds' schemas.
  const claims = objects.flatMap(({ plural, object }) =>
    plural === "persistentvolumeclaims" ? [object as unknown as Claim] : [],
  );
  const claim = claims.find(({ metadata, spec }) => metadata.name === name || spec.volumeName === name);
  if (claim !== undefined) return { claim, volumes: volumes.map(({ object }) => object as unknown as Volume) };
  throw new UsageError(
    `the backup has no claim ${name} in the namespace ${namespace}. Its claims there are: ${claims.map(({ metadata }) => metadata.name).join(", ") || "none"}`,
  );
}
