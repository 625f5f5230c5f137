/** What a sequence needs from a cluster. `sim_cluster.ts` simulates one, and an end-to-end test drives a real one. */
import type { CommandOptions, CommandResult } from "../../command_line.ts";

/** A running container of the application. Paths are absolute, inside the container. */
export interface AppProcess {
  readonly id: string;
  readonly node: string;
  /** The text of each file that exists. Undefined if the process has stopped. */
  read(paths: readonly string[]): Promise<(string | undefined)[] | undefined>;
  /** Writes and syncs all files at one instant. False if nothing was written, as on a full disk. */
  write(files: Readonly<Record<string, string>>): Promise<boolean>;
}

/** A volume's state file on a node's disk: in live data, a snapshot, a standby's copy or the trash. */
export interface StoredCopy {
  readonly node: string;
  readonly path: string;
  readonly text: string;
}

export type DumpState = "works" | "fails" | "empty";
export type DestinationState = "mounted" | "unmounted" | "missing" | "full";
/** "stop" is SIGTERM and "kill" is SIGKILL. After either, the node's pods keep running. */
export type Outage = "power" | "stop" | "kill";

export interface SequenceCluster {
  readonly nodes: readonly string[];
  /** The backup directory, at the same path on every node. */
  readonly destination: string;
  /** The application's container, without its mounts, and the command that prints `/data/state` as its dump. */
  readonly container: object;
  readonly dumpCommand: readonly string[];
  /** How often the application is observed while a command runs. Undefined if that is too slow. */
  readonly observeEveryMs: number | undefined;

  nowMs(): number;
  sleep(ms: number): Promise<void>;
  /** Runs on a node that is up, and if possible not on `avoid`. */
  wherry(argv: readonly string[], options: CommandOptions & { avoid?: string | undefined }): Promise<CommandResult>;
  /** The application's running containers, except for frozen ones. */
  processes(): Promise<AppProcess[]>;
  /** The state files on all disks, including those of nodes that are down. */
  storedCopies(): Promise<StoredCopy[]>;
  /** The relative paths of all files in the destination, also while it is not mounted. */
  destinationFiles(): Promise<string[]>;

  setDump(state: DumpState): Promise<void>;
  setDestination(state: DestinationState): Promise<void>;
  takeDown(node: string, outage: Outage): Promise<void>;
  bringUp(node: string): Promise<void>;
  /** Absent on a real cluster. */
  readonly simulated?: SimulatedFaults;
}

export interface SimulatedFaults {
  jumpClock(ms: number): void;
  /** Makes a file in this PersistentVolume unreadable for backups. */
  setUnreadable(volume: string | undefined): void;
  setFullPool(node: string | undefined): void;
  /** Copies the node's pool. The returned function puts the copy back, while the node is off. */
  copyPool(node: string): () => void;
  /** Another cluster with the same application and passphrase backs up to the destination. */
  backUpOtherCluster(manifest: string): Promise<void>;
}
