import type { Clock } from "../env/clock.ts";
import type { CommandRunner } from "../env/command_runner.ts";
import type { DiffTool } from "../env/diff_tool.ts";
import type { Disk } from "../env/disk.ts";
import type { Editor } from "../env/editor.ts";
import type { HostInspector } from "../env/host_inspector.ts";
import type { HttpClient, HttpRelay, HttpServer, WebSocketClient } from "../env/http.ts";
import type { LocalFiles } from "../env/local_files.ts";
import type { Pki } from "../env/pki.ts";
import type { Random } from "../env/random.ts";
import type { TcpServer } from "../env/tcp_server.ts";
import type { Terminal } from "../env/terminal.ts";
import type { KindRegistry } from "../kinds/registry.ts";
import type { ApiConnection } from "./client/api_connection.ts";

/** All I/O that a command can do. main.ts passes the real implementations, and tests pass fakes. */
export interface CliEnv {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly random: Random;
  /** For a server that is restored. */
  readonly pki: Pki;
  readonly terminal: Terminal;
  readonly httpClient: HttpClient;
  readonly webSocketClient: WebSocketClient;
  readonly httpRelay: HttpRelay;
  readonly httpServer: HttpServer;
  readonly editor: Editor;
  readonly comparer: DiffTool;
  readonly tcpServer: TcpServer;
  readonly files: LocalFiles;
  readonly machine: HostInspector;
  readonly programs: CommandRunner;
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly workingDirectory: string;
  /** "0.1.0". */
  readonly version: string;
  /** The data directory of the node that runs on this machine, when there is one that can be trusted. */
  runningNode(): Promise<string | undefined>;
  /** Removes a node from the machine; main.ts composes it out of the rooms that made the pieces. */
  readonly uninstall: Uninstall;
}

/** What is there to remove, and the removal. Both name each piece in words for a person. */
export interface Uninstall {
  survey(node: LocalNode): Promise<string[]>;
  remove(node: LocalNode, say: (line: string) => Promise<void>): Promise<void>;
}

export interface LocalNode {
  readonly dataDir: string;
  /** Undefined: DOCKER_HOST, else the local socket. */
  readonly dockerHost: string | undefined;
  /** And the program itself, where install.sh put it there. */
  readonly program: boolean;
}

/** Flags that every command takes. */
export interface GlobalFlags {
  readonly namespace?: string | undefined;
  readonly kubeconfig?: string | undefined;
  readonly context?: string | undefined;
  readonly cluster?: string | undefined;
  readonly user?: string | undefined;
  readonly server?: string | undefined;
  readonly token?: string | undefined;
  /** How long one request may take; 0: for ever. */
  readonly requestTimeoutMs?: number | undefined;
  /** The server need not prove who it is. */
  readonly insecureSkipTlsVerify?: boolean | undefined;
  readonly as?: Impersonation | undefined;
}

/** Whom to speak for. */
export interface Impersonation {
  readonly user: string;
  readonly groups: readonly string[];
  readonly uid: string | undefined;
  readonly extra: Readonly<Record<string, readonly string[]>>;
}

/** What one command works with. Everything is done at the first use, so that `--help` touches nothing. */
export interface Cli {
  readonly env: CliEnv;
  readonly flags: GlobalFlags;
  /** Words after "--", undefined when there was none. */
  readonly afterDash: readonly string[] | undefined;
  /** The built-in kinds, and those of custom resources once `discoverCustomKinds` has asked for them. */
  readonly kinds: KindRegistry;
  /** The cluster of the kubeconfig in force. */
  session(): Promise<Session>;
  /** Writes a line to standard output. */
  print(line: string): Promise<void>;
  /** Writes a line to standard error. */
  warn(line: string): Promise<void>;
}

export interface Session {
  readonly api: ApiConnection;
  /** The one of -n, else of the context, else "default". */
  readonly namespace: string;
}
