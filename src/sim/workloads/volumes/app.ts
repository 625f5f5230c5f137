/**
 * The simulated application of the randomized volume tests. It writes numbered versions to its volumes, and checks
 * which version each of its processes finds.
 */
import type { AppProcess, VolumeTestCluster } from "./cluster.ts";
import { History } from "./history.ts";
import type { Setup } from "./plan.ts";
import { excludedDirectory, foreignData, noData, stateFile, stateText, type Version, versionIn } from "./shop.ts";
import type { Violations } from "./violations.ts";

/**
 * How long a failed node's pods may keep writing after the node's last lease renewal. The test therefore tolerates a
 * failover that loses this much more than the volume's configured limit, `maxLossSeconds`.
 */
const leaseMs = 15_000;
/** A file in a directory that is excluded from backups. */
const excludedFile = `/data/${excludedDirectory}/film`;

/** A command that replaces the application's data, such as a restore or a rollback. */
export interface DataChange {
  /** The versions that the command may restore. */
  readonly versions: readonly Version[];
  /** Whether a process has started with the data of one of `versions`. */
  isApplied: boolean;
  /** Whether `excludedFile` existed when the first process started with the restored data. */
  hadExcludedFile?: boolean;
}

export class App {
  readonly history = new History();
  /** The node on which `observe` last found a running process. */
  node: string | undefined;
  /** How often the application's data has been replaced with another version. */
  replacementCount = 0;
  /** Called with the previous version when the application's data is replaced. */
  onReplaced: (version: Version) => void = () => undefined;
  readonly #cluster: VolumeTestCluster;
  readonly #setup: Setup;
  readonly #violations: Violations;
  readonly #seenProcessIds = new Set<string>();
  /** The changes that may still take effect. Even a command that has failed may replace the data later. */
  #changes: DataChange[] = [];
  /**
   * A change whose command has succeeded, but whose data no process has seen yet. The next process must see that data.
   */
  #requiredChange: DataChange | undefined;
  /** The time of the first fault that may still cause a failover. */
  #faultAtMs: number | undefined;
  #skipsDataChecks = false;

  constructor(cluster: VolumeTestCluster, setup: Setup, violations: Violations) {
    this.#cluster = cluster;
    this.#setup = setup;
    this.#violations = violations;
  }

  /** The versions that the volumes may have contained at any time since `fromMs`. */
  versionsSince(fromMs: number): Version[] {
    return [...this.history.versionsSince(fromMs), ...this.#changes.flatMap(({ versions }) => versions)];
  }

  /** Allows new processes to start with any of `versions` from now on. */
  allowVersions(versions: readonly Version[]): DataChange {
    const change = { versions, isApplied: false };
    this.#changes.push(change);
    return change;
  }

  /** Records that the command has succeeded, so the previous data must not be seen again. */
  expectApplied(change: DataChange): void {
    if (!change.isApplied) this.#requiredChange = change;
  }

  allowFailover(): void {
    if (this.#setup.storage === "failover") this.#faultAtMs ??= this.#cluster.nowMs();
  }

  /** Stops checking the data, because the user was warned that the volumes are inconsistent. */
  skipDataChecks(): void {
    this.#skipsDataChecks = true;
  }

  /** Records that no command or fault is pending, so the data must no longer change by itself. */
  clearPendingChanges(): void {
    this.#changes = [];
    this.#faultAtMs = undefined;
    this.#skipsDataChecks = false;
  }

  /** Resets the model after the volumes were deleted. */
  clear(): void {
    this.clearPendingChanges();
    this.#requiredChange = undefined;
    this.#continueFrom(noData);
  }

  /**
   * Checks the data that the running process sees. Then writes a new version if `write` is set or the process is new.
   * Returns false if no process is running.
   */
  async observe({ write = false } = {}): Promise<boolean> {
    const [process, second] = await this.#cluster.processes();
    if (process === undefined) return false;
    if (second !== undefined) this.#violations.report("two-writers", `pods run on ${process.node} and ${second.node}`);
    const { volumes } = this.#setup;
    const texts = await process.read([...volumes.map((volume) => `/${volume}/${stateFile}`), excludedFile]);
    if (texts === undefined) return false;
    const foundVersions = volumes.map((volume, index) => versionIn(volume, texts[index]));
    const isNew = !this.#seenProcessIds.has(process.id);
    this.#seenProcessIds.add(process.id);
    if (!this.#skipsDataChecks) this.#check(process, foundVersions, isNew);
    const [version = noData] = foundVersions;
    for (const change of this.#changes)
      if (isNew && !change.isApplied && change.versions.includes(version))
        Object.assign(change, { isApplied: true, hadExcludedFile: texts.at(-1) !== undefined });
    this.#requiredChange = undefined;
    this.node = process.node;
    this.#continueFrom(Math.max(version, noData));
    if (write || isNew) await this.#write(process);
    return true;
  }

  #check(process: AppProcess, foundVersions: readonly Version[], isNew: boolean): void {
    const { current } = this.history;
    const [version = noData] = foundVersions;
    const versionsText = this.#setup.volumes
      .map((volume, index) => `${volume} at write ${foundVersions[index]}`)
      .join(" and ");
    const observation = `a ${isNew ? "new" : "running"} pod on ${process.node} sees ${versionsText}`;
    const violations = this.#violations;
    if (foundVersions.includes(foreignData)) violations.report("foreign-data", observation);
    else if (foundVersions.some((each) => each !== version)) violations.report("mixed-instants", observation);
    else if (version === current) {
      if (this.#requiredChange?.versions.includes(version) === false)
        violations.report("change-not-applied", `${observation}, not at ${this.#requiredChange.versions.join(" or ")}`);
    } else if (isNew && this.#changes.some(({ versions }) => versions.includes(version))) return;
    else if (isNew && this.#canFailoverExplain(version)) {
      const lostMs = this.history.changedAtMs - (this.history.outdatedAtMs(version) ?? 0);
      if (lostMs > this.#setup.maxLossSeconds * 1000 + leaseMs)
        violations.report(
          "failover-loses-too-much",
          `${observation}: ${Math.round(lostMs / 1000)} s of writes are missing`,
        );
    } else violations.report("unexpected-data", `${observation}, but the last write was ${current}`);
  }

  /**
   * Whether a failover can explain why a process finds `version`. After a fault, it can explain any version. It can
   * explain an empty volume only if the fault came within `maxLossSeconds` of the first write, because only then may
   * the replica still be empty.
   */
  #canFailoverExplain(version: Version): boolean {
    if (this.#faultAtMs === undefined) return false;
    if (version !== noData) return true;
    const { firstWriteAtMs } = this.history;
    return firstWriteAtMs !== undefined && this.#faultAtMs - firstWriteAtMs <= this.#setup.maxLossSeconds * 1000;
  }

  #continueFrom(version: Version): void {
    const { current } = this.history;
    if (version === current) return;
    this.history.continueFrom(version, this.#cluster.nowMs());
    if (current === noData) return;
    this.replacementCount++;
    this.onReplaced(current);
  }

  async #write(process: AppProcess): Promise<void> {
    const { next } = this.history;
    const files = Object.fromEntries(
      this.#setup.volumes.map((each) => [`/${each}/${stateFile}`, stateText(each, next)]),
    );
    if (this.#setup.hasExcludes) files[excludedFile] = "film";
    if (await process.write(files)) this.history.write(this.#cluster.nowMs());
  }
}
