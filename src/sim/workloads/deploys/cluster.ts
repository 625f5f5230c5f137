/**
 * The cluster interface for the randomized deploy tests, which run sequences of edits and commands on a Compose
 * project. `sim_cluster.ts` simulates it, and an end-to-end test implements it with a real cluster.
 */
import type { CommandResult } from "../../command_line.ts";
import type { ProjectSettings } from "./project.ts";

export type Files = Readonly<Record<string, string>>;

/** A project's working directory, either on the cluster's node or on the user's laptop. */
export interface Checkout {
  readonly host: "node" | "laptop";
  readonly project: string;
}

/** A running container. Paths are absolute, inside the container. */
export interface Container {
  readonly id: string;
  readonly image: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Maps each writable container path to an ID of the host directory that is mounted there. */
  readonly writableMounts: ReadonlyMap<string, string>;
  read(path: string): Promise<string | undefined>;
  write(path: string, text: string): Promise<void>;
}

/**
 * Where to send a request. This is either a port on the node's IP or loopback address, or a hostname that the node
 * serves on port 80.
 */
/** With `lacksPassword`, a domain that has a login does not respond. */
export type Endpoint =
  | { readonly port: number; readonly address: "node" | "loopback" }
  | { readonly host: string; readonly lacksPassword?: boolean };

export interface DeployCluster {
  /** How long a change may take to become visible after the command has reported it. */
  readonly settleMs: number;
  nowMs(): number;
  sleep(ms: number): Promise<void>;

  /** Writes these files to the working directory. Deletes any file from the previous call that is not in `files`. */
  writeProjectFiles(checkout: Checkout, files: Files): Promise<void>;
  /** Runs the wherry CLI in the working directory, and kills it if it still runs after `killAfterMs`. */
  wherry(checkout: Checkout, argv: readonly string[], killAfterMs: number): Promise<CommandResult>;
  /** Sends JSON to the API as the administrator, and returns the response body. */
  post(path: string, body: object): Promise<string>;
  /** Commits these files to a Git repository, replacing the earlier ones. Returns the repository's URL. */
  push(repository: string, files: Files): Promise<string>;

  /** Returns the running containers whose environment variable PROJECT has this value. */
  containers(project: string): Promise<Container[]>;
  /** Sends a request to the endpoint, and returns "PROJECT/SERVICE" of the container that responds. */
  respondingService(endpoint: Endpoint): Promise<string | undefined>;

  /** Controls that only the simulator has. Absent on a real cluster. */
  readonly simulated?: {
    /**
     * Calls the listener whenever a container starts. The listener also gets all containers that run at that instant.
     */
    onStart(listener: (started: Container, running: readonly Container[]) => void): void;
    /** The number of builds that have started. */
    buildCount(): number;
    /** Kills the server, and resolves when it serves again. */
    restartServer(): Promise<void>;
  };
}

/** Runs Docker Compose on a copy of the project on the same host, so that Wherry's results can be compared with it. */
export interface ComposeRunner {
  /** The names and ports that the copy uses. */
  readonly settings: ProjectSettings;
  run(argv: readonly string[]): Promise<CommandResult>;
}
