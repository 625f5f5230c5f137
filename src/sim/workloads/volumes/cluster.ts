/**
 * The cluster interface for the randomized volume tests. `sim_cluster.ts` simulates it, and an end-to-end test
 * implements it with a real cluster.
 */
import type { CommandOptions, CommandResult } from "../../command_line.ts";

/** A running container of the application. Paths are absolute, inside the container. */
export interface AppProcess {
  readonly id: string;
  readonly node: string;
  /** Returns the text of each file that exists, or undefined if the process has stopped. */
  read(paths: readonly string[]): Promise<(string | undefined)[] | undefined>;
  /** Writes and syncs all files at one instant. Returns false if nothing was written, as on a full disk. */
  write(files: Readonly<Record<string, string>>): Promise<boolean>;
}

/** A copy of the application's test file on a node's disk: in live data, a snapshot, a replica or the trash. */
export interface StoredCopy {
  readonly node: string;
  readonly path: string;
  readonly text: string;
}

export type DumpState = "works" | "fails" | "empty";
export type DestinationState = "mounted" | "unmounted" | "missing" | "full";
/** How a node goes down. "stop" is SIGTERM and "kill" is SIGKILL. After either, the node's pods keep running. */
export type Outage = "power" | "stop" | "kill";

export interface SequenceCluster {
  readonly nodes: readonly string[];
  /** The backup directory, at the same path on every node. */
  readonly destination: string;
  /** The application's container, without its mounts. */
  readonly container: object;
  /** The command that prints `/data/state` as the application's dump. */
  readonly dumpCommand: readonly string[];
  /** How often the application is observed while a command runs. Undefined if that is too slow. */
  readonly observeEveryMs: number | undefined;

  nowMs(): number;
  sleep(ms: number): Promise<void>;
  /** Runs a `wherry` command on a node that is up, and if possible not on `avoid`. */
  wherry(argv: readonly string[], options: CommandOptions & { avoid?: string | undefined }): Promise<CommandResult>;
  /** Returns the application's running containers, except for frozen ones. */
  processes(): Promise<AppProcess[]>;
  /** Returns the copies of the test file on all disks, including those of nodes that are down. */
  storedCopies(): Promise<StoredCopy[]>;
  /** Returns the relative paths of all files in the backup destination, even while it is not mounted. */
  destinationFiles(): Promise<string[]>;

  setDump(state: DumpState): Promise<void>;
  setDestination(state: DestinationState): Promise<void>;
  takeDown(node: string, outage: Outage): Promise<void>;
  bringUp(node: string): Promise<void>;
  /** Faults that only the simulator can inject. Absent on a real cluster. */
  readonly simulated?: SimulatedFaults;
}

export interface SimulatedFaults {
  jumpClock(ms: number): void;
  /** Makes a file in this PersistentVolume unreadable for backups. */
  setUnreadable(volume: string | undefined): void;
  setFullPool(node: string | undefined): void;
  /** Saves the node's storage pool. Call the returned function while the node is off to restore it. */
  copyPool(node: string): () => void;
  /** Makes another cluster with the same application and passphrase back up to the destination. */
  backUpOtherCluster(manifest: string): Promise<void>;
}
