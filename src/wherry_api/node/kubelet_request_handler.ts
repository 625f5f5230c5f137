/**
 * The API server's interface to a kubelet, for pods/log, pods/exec, pods/attach, pods/portforward and nodes/proxy. The
 * local kubelet implements it directly, and server/rpc/ implements it for other nodes.
 */
export interface KubeletLink {
  /**
   * Streams a container's log. Throws StatusError NotFound for an unknown container, and BadRequest for a container
   * that has not started.
   */
  logs(request: LogRequest, signal: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
  exec(request: ExecRequest): Promise<ContainerStream>;
  attach(request: AttachRequest): Promise<ContainerStream>;
  /** Opens a TCP connection to `port` in the pod's network namespace. */
  portForward(pod: PodRef, port: number): Promise<ByteStream>;
  /** Sends a request to the kubelet's own API, such as "/pods" or "/healthz". */
  serve(method: string, pathAndQuery: string, signal: AbortSignal): Promise<Response>;
}

/** Looks up a kubelet by node name. Returns undefined if the node is unknown or unreachable. */
export type KubeletLookup = (nodeName: string) => KubeletLink | undefined;

export interface PodRef {
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
}

export interface LogRequest {
  readonly pod: PodRef;
  readonly container: string;
  readonly follow: boolean;
  /** Whether to read the log of the container instance before the last restart. */
  readonly previous: boolean;
  readonly timestamps: boolean;
  readonly tailLines?: number;
  readonly limitBytes?: number;
  readonly sinceSeconds?: number;
  /** RFC 3339. */
  readonly sinceTime?: string;
  readonly stream?: "All" | "Stdout" | "Stderr";
}

export interface AttachRequest {
  readonly pod: PodRef;
  readonly container: string;
  readonly stdin: boolean;
  readonly stdout: boolean;
  readonly stderr: boolean;
  readonly tty: boolean;
}

export interface ExecRequest extends AttachRequest {
  readonly command: readonly string[];
  /** Says which account has started the command. See `access/commands.ts`. */
  readonly mark?: string | undefined;
}

/** A process's standard streams. With a TTY, all output is on stdout. */
export interface ContainerStream {
  /** The output in order. It ends when the process (exec) or the container (attach) exits. */
  readonly output: AsyncIterable<{ readonly stream: "stdout" | "stderr"; readonly bytes: Uint8Array }>;
  /** Resolves when the process can accept more input. */
  writeStdin(bytes: Uint8Array): Promise<void>;
  /** Half-closes the stream: the process reads end of file, and its output continues. */
  endStdin(): void;
  resize(columns: number, rows: number): Promise<void>;
  /** The exit code, available after `output` has ended. Undefined if the attached container is still running. */
  readonly exitCode: Promise<number | undefined>;
  /** Closes the connection. The container keeps running. */
  close(): void;
}

export interface ByteStream {
  readonly input: AsyncIterable<Uint8Array>;
  write(bytes: Uint8Array): Promise<void>;
  /** Closes the write side only. */
  end(): void;
  close(): void;
}
