/** Diagnostic information about the host, as an effect. */
export interface HostInspector {
  inspect(where: {
    /** Of the node, whether or not it runs. */
    readonly dataDir: string;
    /** "unix:///var/run/docker.sock" */
    readonly dockerHost: string;
  }): Promise<HostDiagnostics>;
  /** Runs a line of shell with our own streams; resolves to its exit code. */
  run(line: string): Promise<number>;
}

/** undefined: it cannot be told on this machine, or not by this user. */
export interface HostDiagnostics {
  readonly hostName: string;
  readonly disks: readonly DiskDiagnostics[];
  readonly memory: MemoryDiagnostics | undefined;
  /** Whether something keeps the clock right. */
  readonly clockSynchronised: boolean | undefined;
  readonly docker: DockerDiagnostics | { readonly problem: string };
  /** The text of /etc/docker/daemon.json; "" when there is none. */
  readonly dockerSettings: string;
  /** Whether Docker's systemd unit sets GOGC. Absent without systemd. */
  readonly dockerSetsGogc?: boolean | undefined;
  readonly inotify: { readonly used: number; readonly limit: number } | undefined;
  /** Systemd units that are there but do not start with the machine, and those that do; undefined: no systemd. */
  readonly units: Readonly<Record<"wherry" | "docker", "enabled" | "disabled" | "absent">> | undefined;
  readonly listening: readonly Listener[];
  /** Networks that the machine reaches, "10.0.0.0/8"; without the default route and Wherry's own. */
  readonly routes: readonly string[];
  /** Programs that Wherry needs and that are not there. */
  readonly missingPrograms: readonly string[];
  /** Only Git sources need git. */
  readonly hasGit?: boolean;
  /** The one that is active. */
  readonly firewall: "firewalld" | "ufw" | undefined;
}

export interface DiskDiagnostics {
  readonly path: string;
  readonly sizeBytes: number;
  readonly availableBytes: number;
  /** 0: it has no such limit. */
  readonly inodes: number;
  readonly freeInodes: number;
}

export interface MemoryDiagnostics {
  readonly totalBytes: number;
  readonly availableBytes: number;
  readonly swapBytes: number;
  readonly freeSwapBytes: number;
  /** Transparent huge pages are used for all processes, and not only for those that ask for them. */
  readonly hugePagesAlways?: boolean;
}

export interface DockerDiagnostics {
  readonly version: string;
  readonly liveRestore: boolean;
  readonly runningContainers?: number;
  readonly rootDir: string;
  readonly storageDriver: string;
}

export interface Listener {
  readonly protocol: "TCP" | "UDP";
  readonly port: number;
  /** "nginx"; undefined: another user's. */
  readonly program: string | undefined;
  /** The process has the same name as this one, so it is Wherry even if the executable was renamed. */
  readonly isWherry?: boolean;
}
