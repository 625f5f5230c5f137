import type { LocalDirectories } from "../apps/compose/service/context.ts";
import type { ApiConnection, RestClient } from "../client/rest/api_connection.ts";
import type { SwapFile } from "../cluster/installation/swap_plan.ts";
import type { Restic } from "../data/volumes/repository/restic.ts";
import type { RestoreFiles } from "../data/volumes/restore/files.ts";
import type { Clock } from "../env/clock.ts";
import type { CommandRunner } from "../env/command_runner.ts";
import type { DiffTool } from "../env/diff_tool.ts";
import type { Disk } from "../env/disk.ts";
import type { Editor } from "../env/editor.ts";
import type { HostInspector, HostRoute } from "../env/host_inspector.ts";
import type { HttpClient, HttpRelay, HttpServer, WebSocketClient } from "../env/http.ts";
import type { LocalFiles } from "../env/local_files.ts";
import type { Pki } from "../env/pki.ts";
import type { Random } from "../env/random.ts";
import type { TcpServer } from "../env/tcp_server.ts";
import type { Terminal } from "../env/terminal.ts";
import type { KindRegistry } from "../kinds/registry.ts";
import type { RelayIdentity } from "../wherry_api/networking/relay.ts";
import type { CommandEvent, ResultEvent } from "./event_schema.ts";

/** All I/O that a command can do. main.ts passes the real implementations, and tests pass fakes. */
export interface CliEnv {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly random: Random;
  /** Generates keys and certificates. Used when restoring a server. */
  readonly pki: Pki;
  readonly terminal: Terminal;
  readonly httpClient: HttpClient;
  readonly webSocketClient: WebSocketClient;
  readonly httpRelay: HttpRelay;
  readonly httpServer: HttpServer;
  readonly editor: Editor;
  readonly diffTool: DiffTool;
  readonly tcpServer: TcpServer;
  readonly files: LocalFiles;
  readonly hostInspector: HostInspector;
  readonly hostRoutes?: () => Promise<readonly HostRoute[]>;
  readonly commandRunner: CommandRunner;
  /** Reads volume backups without a cluster. */
  readonly restic?: Restic;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly workingDirectory: string;
  /** This computer's name, which its logins get. */
  hostName?(): Promise<string>;
  /** The path of this executable. */
  readonly executablePath?: string | undefined;
  /** Returns the IP addresses of a host name. Throws if it has none. */
  resolveHost?(name: string): Promise<string[]>;
  /** True for the tools of `wherry mcp`. They deploy as a colleague, whatever their credential is. */
  readonly isCodingAgent?: boolean;
  /** This host's total memory. */
  readonly memoryBytes?: number;
  /** Wherry's version, such as "1.2.3". */
  readonly version: string;
  /** Node.js's name of this system, such as "win32" or "darwin" (default: "linux"). */
  readonly platform?: string;
  /** This process's umask. */
  readonly umask?: number;
  /** True in the client, which cannot run a node, and so never looks for one on this host. */
  readonly isClient?: boolean;
  /**
   * Returns the data directory of the node that is running on this host. Returns undefined if no node is running. Only
   * a node that belongs to root or to the current user is considered.
   */
  runningNodeDataDir(): Promise<string | undefined>;
  /** Whether a node seems to run on this host, whichever user it belongs to. */
  isNodeLockHeld?(): Promise<boolean>;
  /** How long ago systemd started wherry.service. Undefined if it is not running. */
  serviceAgeMs?(): Promise<number | undefined>;
  /** Whether wherry.service runs, but has not started its node because the host has no address. */
  isServiceWaitingForNetwork?(): Promise<boolean>;
  /** Inspects this host's files and free space before a cluster is restored here. */
  readonly restoreFiles?: Pick<RestoreFiles, "freeBytes" | "list" | "kindOf" | "resolve">;
  /** The ports on which this host's processes listen. */
  listeningPorts?(): Promise<readonly { readonly port: number; readonly protocol: string }[]>;
  /** The owner's rules in this host's iptables chain DOCKER-USER. Empty if this user may not read them. */
  dockerUserRules?(): Promise<readonly string[]>;
  /** Makes these signals call `callback` instead of ending the process. Returns a function that removes the handler. */
  onSignal?(signals: readonly ("SIGINT" | "SIGTERM" | "SIGHUP")[], callback: () => void): () => void;
  /** If Ctrl-C ends the process, waits for `finish` and prints `notes`. Returns a function that cancels this. */
  onInterrupt?(notes: () => readonly string[], finish?: () => Promise<unknown>): () => void;
  /** Returns the oldest peer that a release archive permits, if it declares one. Throws if it cannot be unpacked. */
  oldestPeerOfArchive?(path: string): Promise<string | undefined>;
  /** Rolls the node in `dataDir` back to the executable that it ran before its last upgrade. */
  rollBackLocally?(
    dataDir: string,
  ): Promise<{ readonly executable: string; readonly from: string; readonly to: string }>;
  /** Removes a node from this host. main.ts supplies it, because the CLI may not import the server. */
  readonly uninstall?: Uninstall;
  loadSwapFile?(): Promise<SwapFile>;
  openRelayHost?(dataDir: string): Promise<RelayHost>;
}

/** The relay on this host (`src/relay/DESIGN.md`). */
export interface RelayHost {
  /** Creates the relay's key if it is absent. */
  identity(): RelayIdentity;
  trust(clusterKey: string): void;
  /** Resolves after SIGTERM or SIGINT. */
  serve(): Promise<void>;
}

/**
 * Lists and removes what a node has installed on this host. Both methods produce a human-readable line for each item.
 */
export interface Uninstall {
  list(node: LocalNode): Promise<string[]>;
  remove(node: LocalNode, report: (line: string) => Promise<void>): Promise<void>;
}

export interface LocalNode {
  readonly dataDir: string;
  /** If undefined, DOCKER_HOST is used, or else the local socket. */
  readonly dockerHost: string | undefined;
  /**
   * If true, two more things are removed:
   * - The Wherry binary, if install.sh installed it.
   * - The witness on this host, if there is one. A witness is a cluster member that votes but stores no data.
   */
  readonly removesBinary: boolean;
}

/** Flags that every command takes. */
export interface GlobalFlags {
  readonly namespace?: string | undefined;
  /** True for -n "". `namespace` is then undefined, as in kubectl. */
  readonly hasEmptyNamespace?: boolean | undefined;
  /** True if the command takes --allow and is not a dry run. */
  readonly asksAboutHazards?: boolean | undefined;
  /** True for -k. The command then gets the kustomization's directory as its only -f. */
  readonly isKustomization?: boolean | undefined;
  readonly kubeconfig?: string | undefined;
  readonly context?: string | undefined;
  readonly cluster?: string | undefined;
  readonly user?: string | undefined;
  readonly server?: string | undefined;
  readonly token?: string | undefined;
  /** The timeout of each request; 0 disables it. */
  readonly requestTimeoutMs?: number | undefined;
  readonly tlsServerName?: string | undefined;
  /** Do not verify the server's certificate. */
  readonly insecureSkipTlsVerify?: boolean | undefined;
  readonly as?: Impersonation | undefined;
}

/** The identity to impersonate. */
export interface Impersonation {
  readonly user: string;
  readonly groups: readonly string[];
  readonly uid: string | undefined;
  readonly extra: Readonly<Record<string, readonly string[]>>;
}

/** The context of one command. Its members are initialised on first use, so that `--help` does no I/O. */
export interface Cli {
  readonly env: CliEnv;
  readonly flags: GlobalFlags;
  /** The arguments after "--". Undefined if there is no "--". */
  readonly afterDash: readonly string[] | undefined;
  /** The built-in kinds. After `discoverCustomKinds` has run, the registry also contains custom resources. */
  readonly kinds: KindRegistry;
  /** The content that a Compose project gets in place of a file's, by absolute path. Undefined hides the file. */
  readonly replacedFiles?: ReadonlyMap<string, Uint8Array | undefined>;
  /** What a Compose project mounts in place of this host's files. */
  readonly mountSources?: LocalDirectories;
  /** Set if the command prints the events of `-o json`. Its text then becomes progress events. */
  readonly events?: EventSink | undefined;
  /** Connects to the cluster of the current kubeconfig context. */
  session(): Promise<Session>;
  /** Writes a line to standard output. */
  print(line: string): Promise<void>;
  /** Writes a line to standard error. */
  warn(line: string): Promise<void>;
  /** Runs another command in this process, and resolves to its exit code. */
  runCommandLine(argv: readonly string[], env: CliEnv): Promise<number>;
}

export interface EventSink {
  emit(event: Exclude<CommandEvent, ResultEvent>): Promise<void>;
  /** Adds to the result, which is printed when the command has ended. */
  setResult(facts: Partial<Omit<ResultEvent, "type" | "error">>): void;
  /** Reports a step that has failed. It explains the `ExitError` that ends the command. */
  fail(code: string, text: string): Promise<void>;
}

/** The part of a `Cli` that reads an app's health. The server provides one too, for the app's page in the console. */
export interface ClusterReader {
  readonly env: Pick<CliEnv, "clock">;
  readonly flags: Pick<GlobalFlags, "namespace">;
  session(): Promise<{ readonly api: RestClient }>;
}

export interface Session {
  readonly api: ApiConnection;
  /** The namespace from -n, or else from the kubeconfig context, or else "default". */
  readonly namespace: string;
  /** True if the credential is from `wherry invite`. */
  readonly isInvited?: boolean | undefined;
  /** The app's name, if the secret in WHERRY_ACCESS is for exactly one app. */
  readonly onlyApp?: string | undefined;
}
