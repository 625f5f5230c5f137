/** Collects diagnostic information about the host. */
import type { SwapUsage } from "./swap_areas.ts";

export interface HostInspector {
  inspect(options: {
    /** The node's data directory. The node does not have to be running. */
    readonly dataDir: string;
    /** The address of the Docker daemon, such as "unix:///var/run/docker.sock". */
    readonly dockerHost: string;
    /** If true, `listening` and `inotify` stay empty. They need a slow scan of every process's open files. */
    readonly skipsProcesses?: boolean;
  }): Promise<HostDiagnostics>;
  /** Runs a shell command with this process's standard streams, and resolves to its exit code. */
  run(commandLine: string): Promise<number>;
}

/** A field is undefined if it cannot be determined on this host or with this user's permissions. */
export interface HostDiagnostics {
  readonly hostName: string;
  readonly disks: readonly DiskDiagnostics[];
  readonly memory: MemoryDiagnostics | undefined;
  /** Whether the clock is synchronised with NTP. */
  readonly clockSynchronised: boolean | undefined;
  readonly docker: DockerDiagnostics | { readonly problem: string };
  /** The text of /etc/docker/daemon.json; "" when there is none. */
  readonly dockerSettings: string;
  /**
   * Whether Docker's systemd unit sets GOGC, the environment variable that tunes Go's garbage collector. Absent without
   * systemd.
   */
  readonly dockerSetsGogc?: boolean | undefined;
  /** `used` is the number of open inotify instances of the user who has the most. `limit` is the per-user limit. */
  readonly inotify: { readonly used: number; readonly limit: number } | undefined;
  /** Whether each systemd unit starts at boot. Undefined without systemd. */
  readonly units: Readonly<Record<"wherry" | "docker", "enabled" | "disabled" | "absent">> | undefined;
  /** The ports on which processes of this host are listening. */
  readonly listening: readonly Listener[];
  /** The host's IPv4 routes, except for the default route and Wherry's own. */
  readonly routes: readonly HostRoute[];
  /** Required commands that are not installed. */
  readonly missingPrograms: readonly string[];
  /** Whether git is installed. It is needed only for deploying from Git repositories. */
  readonly hasGit?: boolean;
  /** Whether Docker's buildx plugin is installed. It is needed only for building images. */
  readonly hasBuildx?: boolean;
  /** The active firewall. */
  readonly firewall: "firewalld" | "ufw" | undefined;
}

export interface HostRoute {
  readonly cidr: string;
  /** False if the host is attached to the network. */
  readonly hasGateway: boolean;
}

export interface DiskDiagnostics {
  readonly path: string;
  readonly sizeBytes: number;
  readonly availableBytes: number;
  /** 0 if the file system has no inode limit. */
  readonly inodes: number;
  readonly freeInodes: number;
}

/** A disk with less free space than this is reported as low. That is well before the default eviction threshold. */
export const lowDiskBytes = (sizeBytes: number): number => Math.min(0.2 * sizeBytes, 20 * 2 ** 30);

export interface MemoryDiagnostics {
  readonly totalBytes: number;
  readonly availableBytes: number;
  readonly swapBytes: number;
  readonly freeSwapBytes: number;
  /** The part of the swap that is not in zram. */
  readonly diskSwap?: SwapUsage;
  /**
   * Whether transparent huge pages are enabled for all processes ("always"), rather than only on request ("madvise").
   */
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
  /** The process name, such as "nginx". Undefined if the process belongs to another user. */
  readonly program: string | undefined;
  /**
   * Whether the listening process has the same name as the current process. This identifies Wherry even if the
   * executable was renamed.
   */
  readonly isWherry?: boolean;
}
