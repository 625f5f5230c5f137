import { type DiskDiagnostics, type HostDiagnostics, lowDiskBytes } from "../../../env/host_inspector.ts";
import { formatCapacity } from "../../../lib/byte_size.ts";
import { isSmallHost } from "../../../lib/small_host.ts";
import { quoted } from "../command_text.ts";
import type { Finding, Severity } from "../finding.ts";

/** The settings of a node by flag name. A setting at its default may be absent. */
export type NodeSettings = Readonly<Record<string, string>>;

/** Checks one host. `workloadPorts` are the host ports that Services and pods use. */
export function hostFindings(
  hostInfo: HostDiagnostics,
  workloadPorts: readonly number[] = [],
  settings: NodeSettings = {},
): Finding[] {
  return [
    ...hostInfo.disks.flatMap((disk) => diskFindings(disk)),
    ...memoryFindings(hostInfo),
    ...hugePageFindings(hostInfo),
    ...clockFindings(hostInfo),
    ...dockerFindings(hostInfo),
    ...shimFindings(hostInfo),
    ...bootFindings(hostInfo),
    ...inotifyFindings(hostInfo),
    ...portFindings(hostInfo, workloadPorts, settings),
    ...hostInfo.missingPrograms.map(missingProgramFinding),
  ];
}

const percent = (part: number, total: number) => Math.round((100 * part) / total);

function severityOf(free: number, highBelow: number, mediumBelow: number): Severity | undefined {
  return free < highBelow ? "high" : free < mediumBelow ? "medium" : undefined;
}

const gibibyte = 2 ** 30;

/** Reports a disk that is low on space or inodes. The severity is high no later than the node reports DiskPressure. */
export function diskFindings(
  { path, sizeBytes, availableBytes, inodes, freeInodes }: DiskDiagnostics,
  owner = path,
): Finding[] {
  // Do not suggest `docker image prune`, because it would also delete images that users built or pushed on this host.
  const cleanupRemedy = (duFlags: string) => ({
    command: `wherry images prune   # then check: du ${duFlags} --max-depth=2 ${quoted(path)} | sort -h | tail`,
    autoFixable: false,
  });
  const pressureBytes = Math.min(0.15 * sizeBytes, 2 * gibibyte);
  const highBelowBytes = Math.max(pressureBytes, Math.min(0.1 * sizeBytes, 10 * gibibyte));
  const spaceSeverity = severityOf(availableBytes, highBelowBytes, lowDiskBytes(sizeBytes));
  const inodeSeverity = inodes === 0 ? undefined : severityOf(freeInodes / inodes, 0.05, 0.1);
  const risk = "the trash is emptied and builds fail; on a completely full disk, apps and Wherry cannot store changes";
  return [
    ...(spaceSeverity === undefined
      ? []
      : [
          {
            id: "DiskFull" as const,
            severity: spaceSeverity,
            finding: `the disk of ${owner} is ${100 - percent(availableBytes, sizeBytes)} % full: ${formatCapacity(availableBytes)} left`,
            risk,
            ...cleanupRemedy("-xh"),
          },
        ]),
    ...(inodeSeverity === undefined
      ? []
      : [
          {
            id: "NoInodes" as const,
            severity: inodeSeverity,
            finding: `the disk of ${owner} has only ${freeInodes} free inodes`,
            risk,
            ...cleanupRemedy("-x --inodes"),
          },
        ]),
  ];
}

function memoryFindings({ memory }: HostDiagnostics): Finding[] {
  if (memory === undefined) return [];
  const swapRoomBytes = memory.diskSwap?.freeBytes ?? 0;
  const severity = severityOf((memory.availableBytes + swapRoomBytes) / memory.totalBytes, 0.05, 0.1);
  const remedy = { command: "wherry top pods -A --sort-by=memory", autoFixable: false };
  if (severity !== undefined)
    return [
      {
        id: "MemoryShort",
        severity,
        finding: `memory is low: ${percent(memory.availableBytes, memory.totalBytes)} % of ${formatCapacity(memory.totalBytes)} is available`,
        risk: "the kernel's OOM killer terminates processes, starting with the largest",
        ...remedy,
      },
    ];
  // zram is filled first, so it is normally full on a host that also has swap on disk.
  const { totalBytes, freeBytes } = memory.diskSwap?.totalBytes
    ? memory.diskSwap
    : { totalBytes: memory.swapBytes, freeBytes: memory.freeSwapBytes };
  if (totalBytes === 0 || freeBytes / totalBytes > 0.2 || swapRoomBytes >= memory.totalBytes / 4) return [];
  return [
    {
      id: "SwapFull",
      severity: "medium",
      finding: `${percent(totalBytes - freeBytes, totalBytes)} % of swap is in use`,
      risk: "the host slows down, and then the kernel's OOM killer terminates processes",
      ...remedy,
    },
  ];
}

function clockFindings({ clockSynchronised }: HostDiagnostics): Finding[] {
  if (clockSynchronised !== false) return [];
  return [
    {
      id: "ClockFree",
      severity: "medium",
      finding: "this host's clock is not synchronized (NTP)",
      risk: "if the clock drifts, certificates and logins are rejected, and CronJobs run at the wrong time",
      command: "timedatectl set-ntp true",
      autoFixable: true,
    },
  ];
}

const installDockerCommand = "apt-get install -y docker.io";

/**
 * Checks that Docker responds, is recent enough and has live-restore. `units` is the state of the systemd units, or
 * undefined without systemd.
 */
function dockerFindings({ docker, dockerSettings, units }: HostDiagnostics): Finding[] {
  if ("problem" in docker)
    return [
      {
        id: "DockerAway",
        severity: "high",
        finding: `Docker is not responding: ${docker.problem}`,
        risk: "no pod can start on this host",
        command:
          units === undefined
            ? "dockerd"
            : units.docker === "absent"
              ? installDockerCommand
              : "systemctl restart docker",
        autoFixable: units !== undefined,
      },
    ];
  const [major = 0, minor = 0] = docker.version.split(".").map((part) => Number.parseInt(part, 10));
  if (major < 20 || (major === 20 && minor < 10))
    return [
      {
        id: "DockerOld",
        severity: "high",
        finding: `Docker ${docker.version} is too old: Wherry requires 20.10 or later`,
        risk: "pods do not start",
        command: installDockerCommand,
        autoFixable: false,
      },
    ];
  if (docker.liveRestore) return [];
  const settings = withLiveRestore(dockerSettings);
  const reload = units === undefined ? "service docker reload" : "systemctl reload docker";
  return [
    {
      id: "NoLiveRestore",
      severity: "medium",
      finding: "Docker runs without live-restore",
      risk: "restarting or upgrading Docker stops every pod on this host",
      command:
        settings === undefined
          ? `\${EDITOR:-vi} /etc/docker/daemon.json && ${reload}   # "live-restore": true`
          : `mkdir -p /etc/docker && printf '%s\\n' '${settings}' > /etc/docker/daemon.json && ${reload}`,
      // Without systemd, Docker may not read /etc/docker/daemon.json, so the fix is not applied automatically.
      autoFixable: settings !== undefined && units !== undefined,
    },
  ];
}

/**
 * Reports that transparent huge pages are set to "always", which is Debian's default. The setting doubles the memory
 * use of Docker's containerd shims, which matters only on a small host.
 */
function hugePageFindings({ memory, units }: HostDiagnostics): Finding[] {
  if (memory?.hugePagesAlways !== true || !isSmallHost(memory.totalBytes)) return [];
  const setting = "/sys/kernel/mm/transparent_hugepage/enabled";
  const file = "/etc/tmpfiles.d/wherry-huge-pages.conf";
  return [
    {
      id: "HugePagesAlways",
      severity: "low",
      finding: `transparent huge pages are always on, and this host has only ${formatCapacity(memory.totalBytes)} of memory`,
      risk: "Docker's shims use about twice as much memory, so fewer pods fit",
      command:
        units === undefined
          ? `echo madvise > ${setting}   # and boot with transparent_hugepage=madvise`
          : `echo 'w ${setting} - - - - madvise' > ${file} && systemd-tmpfiles --create ${file}`,
      autoFixable: units !== undefined,
    },
  ];
}

/** The memory (PSS) of one idle shim, measured with `bun run bench idle`. */
const shimBytes = 2.6e6;
/**
 * Docker 24 lets pods share shim processes. The upgrade is suggested only if at least this many containers are running,
 * because it would otherwise save too little memory.
 */
const minContainersForShimFinding = 20;

function shimFindings({ docker }: HostDiagnostics): Finding[] {
  if ("problem" in docker || Number.parseInt(docker.version, 10) >= 24) return [];
  const { runningContainers: count = 0 } = docker;
  if (count < minContainersForShimFinding) return [];
  // Estimate the memory that an upgrade would save, rounded to 10 MB. Each container now has its own shim. After the
  // upgrade, all containers would share eight larger shims, which together use as much memory as 14 of the current
  // ones.
  const savedMb = Math.round(((count - 14) * shimBytes) / 1e7) * 10;
  return [
    {
      id: "DockerShimsNotShared",
      severity: "low",
      finding: `Docker ${docker.version} runs a shim process for each of its ${count} containers`,
      risk: `they use up to ${savedMb} MB that Docker 24 or later would save, because pods share shims there`,
      command: "docker version   # then upgrade: https://docs.docker.com/engine/install/",
      autoFixable: false,
    },
  ];
}

/**
 * Adds live-restore to the text of daemon.json. Returns undefined if the text is not a JSON object or contains a single
 * quote, which would break the shell command.
 */
function withLiveRestore(settings: string): string | undefined {
  if (settings.includes("'")) return undefined;
  try {
    const parsedSettings: unknown = settings.trim() === "" ? {} : JSON.parse(settings);
    if (typeof parsedSettings !== "object" || parsedSettings === null || Array.isArray(parsedSettings))
      return undefined;
    return JSON.stringify({ ...parsedSettings, "live-restore": true });
  } catch {
    return undefined;
  }
}

function bootFindings({ units }: HostDiagnostics): Finding[] {
  const risk = "pods do not start again after a reboot or power failure";
  return (["docker", "wherry"] as const).flatMap((unit): Finding[] => {
    if (unit === "wherry" && units?.wherry === "absent")
      return [
        {
          id: "NotAtBoot",
          severity: "high",
          finding:
            'nothing starts Wherry at boot, because this host has no wherry.service. See "Run under systemd" in the manual',
          risk,
          command: "wherry manual install",
          autoFixable: false,
        },
      ];
    if (units?.[unit] !== "disabled") return [];
    return [
      {
        id: "NotAtBoot",
        severity: "high",
        finding: `${unit} is not enabled to start at boot`,
        risk,
        command: `systemctl enable ${unit}`,
        autoFixable: true,
      },
    ];
  });
}

function inotifyFindings({ inotify }: HostDiagnostics): Finding[] {
  if (inotify === undefined || inotify.used < 0.7 * inotify.limit) return [];
  return [
    {
      id: "InotifyShort",
      severity: inotify.used >= 0.95 * inotify.limit ? "high" : "medium",
      finding: `${inotify.used} of ${inotify.limit} inotify instances are in use`,
      risk: 'processes that watch files, including those in pods, fail with "too many open files"',
      command:
        "printf 'fs.inotify.max_user_instances=8192\\nfs.inotify.max_user_watches=524288\\n' > /etc/sysctl.d/60-wherry.conf && sysctl -p /etc/sysctl.d/60-wherry.conf",
      autoFixable: true,
    },
  ];
}

/** The ports that `wherry up` listens on. */
const wherryPorts: readonly (readonly [defaultPort: number, purpose: string, flag: string])[] = [
  [6443, "the API", "https-listen-port"],
  [2380, "traffic between servers", "peer-port"],
  [10250, "metrics and logs", "kubelet-port"],
];
/** The process names of Wherry, and of Bun when Wherry runs from source. */
const wherryProcessPattern = /wherry|^bun/;

function portFindings(
  { listening }: HostDiagnostics,
  workloadPorts: readonly number[],
  settings: NodeSettings,
): Finding[] {
  const foreignListeners = listening.filter(
    ({ protocol, program, isWherry }) => protocol === "TCP" && !isWherry && !wherryProcessPattern.test(program ?? ""),
  );
  return foreignListeners.flatMap(({ port, program = "another process" }): Finding[] => {
    const wherryPurpose = wherryPorts.find(
      ([defaultPort, , flag]) => Number(settings[flag] ?? defaultPort) === port,
    )?.[1];
    if (wherryPurpose === undefined && !workloadPorts.includes(port)) return [];
    return [
      {
        id: "PortTaken",
        severity: wherryPurpose === undefined ? "medium" : "high",
        finding: `${program} is listening on port ${port}, which ${wherryPurpose === undefined ? "a Service or a pod also uses" : `Wherry needs for ${wherryPurpose}`}`,
        risk:
          wherryPurpose === undefined
            ? `connections to this port on this host go to ${program}`
            : "wherry up cannot start",
        command: `ss -ltnp 'sport = :${port}'`,
        autoFixable: false,
      },
    ];
  });
}

const packageByProgram: Readonly<Record<string, string>> = { nft: "nftables", ip: "iproute2", nsenter: "util-linux" };

function missingProgramFinding(program: string): Finding {
  return {
    id: "ProgramMissing",
    severity: "high",
    finding: `the required command ${program} is not installed`,
    risk: "pod networking does not work",
    command: `apt-get install -y ${packageByProgram[program] ?? program}`,
    autoFixable: true,
  };
}
