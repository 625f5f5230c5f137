/**
 * Models the nodes' disks in the randomized volume tests: which data must still exist, the snapshots, and the age of
 * replicas. Terms:
 * - holder: the node with a volume's primary copy.
 * - standby: the node with the volume's replica.
 * - version: the test application numbers its writes, and version N is its data after write N.
 */
import type { App } from "./app.ts";
import type { StoredCopy, VolumeTestCluster } from "./cluster.ts";
import type { Setup, VolumeName } from "./plan.ts";
import { claimNameOf, namespace, noData, type Version, versionIn } from "./shop.ts";
import type { Deletion, User, VolumeRow } from "./user.ts";
import type { Violations } from "./violations.ts";

const trashRetentionMs = 7 * 86_400_000;
/** The tolerance for ages, because reports and snapshot times are rounded to seconds. */
const roundingMs = 1500;

/** A version of a volume that must remain on some disk for `trashRetentionMs`. */
interface RequiredData {
  readonly volume: VolumeName;
  readonly version: Version;
  readonly sinceMs: number;
  readonly violationIfMissing: "replaced-data-gone" | "newer-copy-destroyed";
}

export interface UserSnapshot {
  readonly name: string;
  readonly volume: VolumeName;
  readonly versions: readonly Version[];
}

interface ReportedCopy {
  readonly volume: VolumeName;
  /** The name of the PersistentVolume. */
  readonly name: string;
  readonly node: string;
  readonly holder: string | undefined;
}

interface Dependencies {
  readonly cluster: VolumeTestCluster;
  readonly setup: Setup;
  readonly user: User;
  readonly app: App;
  readonly violations: Violations;
}

export class Copies {
  /** The snapshots of the application's current claims, oldest first. */
  snapshots: UserSnapshot[] = [];
  /** The snapshots of deleted claims, keyed by the data version at the time of the deletion. */
  readonly deletedSnapshots = new Map<Version, UserSnapshot[]>();
  readonly #dependencies: Dependencies;
  /** The PersistentVolumes that the checks created for test restores. */
  readonly #testRestoreVolumes: string[] = [];
  readonly #versionsLostWithDisk = new Set<Version>();
  #requiredData: RequiredData[] = [];

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies;
    dependencies.app.onReplaced = (version) => {
      if (this.#versionsLostWithDisk.has(version)) return;
      for (const volume of dependencies.setup.volumes)
        this.#requiredData.push({
          volume,
          version,
          sinceMs: dependencies.cluster.nowMs(),
          violationIfMissing: "replaced-data-gone",
        });
    };
  }

  async storedCopies(): Promise<StoredCopy[]> {
    const all = await this.#dependencies.cluster.storedCopies();
    return all.filter(({ path }) => !this.#testRestoreVolumes.some((name) => path.includes(name)));
  }

  async storedVersions(): Promise<Version[]> {
    return versionsOf("data", await this.storedCopies());
  }

  /** Reads the data version from a test restore's claim, and then deletes the claim. */
  async consumeTestRestore(claim: string, volume: VolumeName): Promise<Version> {
    const { user } = this.#dependencies;
    const { stdout } = await user.run(`get pvc ${claim} -n ${namespace} -o jsonpath={.spec.volumeName}`);
    const name = stdout.trim() || claim;
    const copy = (await this.storedCopies()).find(({ path }) => path.includes(name) && !path.includes("/."));
    this.#testRestoreVolumes.push(name);
    await user.runOrReport(`delete pvc ${claim} -n ${namespace} --wait=false`);
    return versionIn(volume, copy?.text);
  }

  /** Returns the version of `volume` in a trash entry, ignoring its snapshots. */
  async versionInTrash({ volumes }: Deletion, volume: VolumeName): Promise<Version | undefined> {
    const copiesInEntry = (await this.storedCopies()).filter(({ node, path }) =>
      volumes.some((each) => each.nodeName === node && path.startsWith(`${each.path}/`)),
    );
    const data = copiesInEntry.filter(({ path }) => !path.includes("/snapshots/"));
    return versionsOf(volume, data)[0];
  }

  /** Checks that each entry of `#requiredData` is still on some disk. */
  async checkRequiredData(): Promise<void> {
    const { cluster, violations } = this.#dependencies;
    this.#requiredData = this.#requiredData.filter(({ sinceMs }) => cluster.nowMs() - sinceMs < trashRetentionMs);
    if (this.#requiredData.length === 0) return;
    const stored = await this.storedCopies();
    for (const required of this.#requiredData)
      if (!this.#isStored(stored, required))
        violations.report(
          required.violationIfMissing,
          `no disk has write ${required.version} of ${required.volume} any more`,
        );
  }

  /** Stops requiring the data in this node's trash, because Wherry may empty the trash when the disk is full. */
  async allowTrashLossOn(node: string): Promise<void> {
    const remainingCopies = (await this.storedCopies()).filter(
      (copy) => copy.node !== node || !copy.path.includes("/.trash/"),
    );
    this.#requiredData = this.#requiredData.filter((required) => this.#isStored(remainingCopies, required));
    this.deletedSnapshots.clear();
  }

  /** Forgets the data that was only on the replaced disk, and requires the newest surviving data to be kept. */
  async recordDiskReplacement(): Promise<void> {
    const { app, setup, cluster } = this.#dependencies;
    const { history } = app;
    const stored = await this.storedCopies();
    this.#requiredData = this.#requiredData.filter((required) => this.#isStored(stored, required));
    this.snapshots = [];
    this.deletedSnapshots.clear();
    for (const volume of setup.volumes) {
      const surviving = versionsOf(volume, stored).filter((each) => history.descendsFrom(history.current, each));
      const version = Math.max(noData, ...surviving);
      if (version !== history.current) this.#versionsLostWithDisk.add(history.current);
      if (version !== noData)
        this.#requiredData.push({
          volume,
          version,
          sinceMs: cluster.nowMs(),
          violationIfMissing: "newer-copy-destroyed",
        });
    }
  }

  /** Checks that every snapshot is listed and has its contents. All nodes must be up. */
  async checkSnapshots(): Promise<void> {
    const { user, violations } = this.#dependencies;
    for (const [volume, snapshots] of Map.groupBy(this.snapshots, (each) => each.volume)) {
      const listed = await user.snapshots(claimNameOf(volume));
      const stored = await this.storedCopies();
      for (const { name, versions } of snapshots) {
        const row = listed?.find((each) => each.name === name);
        const copy = stored.find(({ node, path }) => node === row?.nodeName && path.startsWith(`${row.path}/`));
        if (row === undefined) violations.report("snapshot-gone", `snapshot ${name} of ${volume} is not listed`);
        else if (!versions.includes(versionIn(volume, copy?.text)))
          violations.report("snapshot-gone", `snapshot ${name} has "${copy?.text}", not ${versions.join(" or ")}`);
      }
    }
  }

  /**
   * Checks that standby copies are not reported as newer than they are. `rows` is the output of `volume list`, which
   * was started at `requestedMs`.
   */
  async checkAges(rows: readonly VolumeRow[], requestedMs: number): Promise<void> {
    const { setup, user, cluster } = this.#dependencies;
    const replicated = setup.volumes.flatMap((volume) => {
      const row = rows.find(({ claim }) => claim === claimNameOf(volume));
      return row?.replication?.standby === undefined
        ? []
        : [{ volume, name: row.name, holder: row.node, ...row.replication }];
    });
    for (const { volume, name, holder, standby = "", copyAgeSeconds } of replicated)
      if (copyAgeSeconds !== undefined)
        await this.#checkAge(
          "volume list",
          { volume, name, holder, node: standby },
          requestedMs - copyAgeSeconds * 1000,
        );
    for (const { volume, name, holder } of replicated.slice(-1)) {
      const startedMs = cluster.nowMs();
      for (const { kind, node, ageMs } of (await user.copies(claimNameOf(volume))) ?? [])
        if (kind === "copy" && ageMs !== undefined)
          await this.#checkAge("volume copies", { volume, name, holder, node }, startedMs - ageMs);
    }
  }

  /** `command` has reported that `copy` contains every write up to `completeUntilMs`. Checks that this is true. */
  async #checkAge(command: string, copy: ReportedCopy, completeUntilMs: number) {
    const { app, violations } = this.#dependencies;
    const stored = (await this.storedCopies()).filter(({ path }) => path.includes(copy.name));
    const onNode = stored.filter(({ node }) => node === copy.node);
    const versions = versionsOf(copy.volume, onNode);
    // If a standby has just been promoted to holder, also accept the version on its disk. `app.versionsSince` may not
    // include that version yet, because the model learns of a promotion only when a pod starts on the new holder.
    const promoted = stored.filter(
      ({ node, path }) => node === copy.holder && node !== app.node && path.includes(`/volumes/${copy.name}/data/`),
    );
    const acceptableVersions = [
      ...app.versionsSince(completeUntilMs - roundingMs),
      ...versionsOf(copy.volume, promoted),
    ];
    if ((versions.length === 0 ? [noData] : versions).some((version) => acceptableVersions.includes(version))) return;
    const newest = Math.max(noData, ...versions);
    const errorSeconds = ((completeUntilMs - (app.history.outdatedAtMs(newest) ?? 0)) / 1000).toFixed(1);
    violations.report(
      "copy-age-too-low",
      `${copy.node} has write ${newest} of ${copy.volume}, which is ${errorSeconds} s older than "${command}" says`,
    );
  }

  #isStored(stored: readonly StoredCopy[], { volume, version }: RequiredData): boolean {
    return versionsOf(volume, stored).some((each) => this.#dependencies.app.history.descendsFrom(each, version));
  }
}

function versionsOf(volume: VolumeName, stored: readonly StoredCopy[]): Version[] {
  return stored.map(({ text }) => versionIn(volume, text)).filter((version) => version > noData);
}
