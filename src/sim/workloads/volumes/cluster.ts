/**
 * The cluster interface for the randomized volume tests. `sim_cluster.ts` simulates it, and an end-to-end test
 * implements it with a real cluster.
 */
import type { CommandOptions, CommandResult } from "../../command_line.ts";

/** A running container of the test application. File paths are absolute paths inside the container. */
export interface AppProcess {
  readonly id: string;
  readonly node: string;
  /**
   * Returns an array with the text of each file, in which a missing file is undefined. If the container has stopped,
   * returns undefined instead of an array.
   */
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

/** How the application's database dump command behaves. With "empty", it succeeds but prints nothing. */
export type DumpState = "works" | "fails" | "empty";
export type DestinationState = "mounted" | "unmounted" | "missing" | "full";
/**
 * How a node goes down:
 * - "power": a power cut.
 * - "stop": Wherry gets SIGTERM. The node's pods keep running.
 * - "kill": Wherry gets SIGKILL. The node's pods keep running.
 */
export type Outage = "power" | "stop" | "kill";

export interface VolumeTestCluster {
  readonly nodes: readonly string[];
  /** The backup directory, at the same path on every node. */
  readonly destination: string;
  /** The spec of the application's container, without volume mounts. */
  readonly container: object;
  /** The application's database dump command. It prints `/data/state`. */
  readonly dumpCommand: readonly string[];
  /**
   * How often the test reads the application's data while a command runs. Undefined turns this polling off, for
   * clusters where it is too slow.
   */
  readonly observeEveryMs: number | undefined;

  nowMs(): number;
  sleep(ms: number): Promise<void>;
  /** Runs a `wherry` command on a node that is up. The node named in `avoid` is used only if no other node is up. */
  wherry(argv: readonly string[], options: CommandOptions & { avoid?: string | undefined }): Promise<CommandResult>;
  /** Returns the application's running containers, except for frozen ones. */
  processes(): Promise<AppProcess[]>;
  /** Returns the copies of the test file on all disks, including those of nodes that are down. */
  storedCopies(): Promise<StoredCopy[]>;
  /** Returns the relative paths of all files in the backup destination, even while it is not mounted. */
  destinationFiles(): Promise<string[]>;

  setDumpState(state: DumpState): Promise<void>;
  setDestinationState(state: DestinationState): Promise<void>;
  takeDown(node: string, outage: Outage): Promise<void>;
  bringUp(node: string): Promise<void>;
  /** Faults that only the simulator can inject. Absent on a real cluster. */
  readonly simulated?: SimulatedFaults;
}

export interface SimulatedFaults {
  jumpClock(ms: number): void;
  /** Makes a file in this PersistentVolume unreadable for backups. Pass undefined to end the fault. */
  setUnreadableVolume(volume: string | undefined): void;
  /** Makes this node's storage pool run out of space. Pass undefined to end the fault. */
  setNodeWithFullPool(node: string | undefined): void;
  /**
   * Saves a copy of the node's storage pool, and returns a function that restores the copy. Call that function while
   * the node is off.
   */
  snapshotPool(node: string): () => void;
  /**
   * Starts a second cluster with the same application and passphrase, and writes its backup to the same destination.
   */
  backUpOtherCluster(manifest: string): Promise<void>;
}
