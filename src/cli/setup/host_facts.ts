/** Reads what the plan needs to know about a host. It changes nothing, and the host need not have Wherry. */
import { installationRecordFile } from "../../cluster/installation/record.ts";
import { relayStateDir, relayUnit } from "../../cluster/installation/relay_service.ts";
import { nodeService, witnessService } from "../../cluster/installation/service.ts";
import type { Architecture } from "../../env/architecture.ts";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { agentStateFile } from "../../wherry_api/cluster/agent_state.ts";
import { type JoinRole, joinRoles } from "../../wherry_api/cluster/bootstrap_token.ts";
import { RelayIdentity } from "../../wherry_api/networking/relay.ts";
import { printable } from "../output/table.ts";
import type { RootShell } from "./root_shell.ts";

export interface HostFacts {
  /** As `uname -sm` prints it. */
  readonly machine: string;
  /** Undefined unless the host has 64-bit Linux with glibc, on a supported CPU. */
  readonly architecture: Architecture | undefined;
  readonly system: string;
  readonly hasSystemd: boolean;
  readonly memoryBytes: number;
  /** The files and devices that are in use as swap, and their total size. */
  readonly activeSwap: readonly string[];
  readonly swapBytes: number;
  readonly freeDiskBytes: number;
  /** The kind of package for this host. A host keeps the kind that it has, as with install.sh. */
  readonly packageKind: "deb" | "archive";
  /** The version of a complete installation. */
  readonly version: string | undefined;
  readonly hasDocker: boolean;
  readonly hasContainers: boolean;
  /** The program that listens on each TCP port. */
  readonly listeners: ReadonlyMap<number, string>;
  /** The name of an active firewall. */
  readonly firewall: string | undefined;
  readonly node: NodeFacts | undefined;
  /** Set if a service is enabled, but its data directory is empty, as when a disk is not mounted. */
  readonly missingDataDir: string | undefined;
  /** Set if a join has failed. The service then creates no cluster. */
  readonly hasTriedToJoin: boolean;
  readonly relay: RelayHostFacts | undefined;
}

export interface RelayHostFacts {
  /** Undefined if Wherry is not installed any more. */
  readonly identity: RelayIdentity | undefined;
  readonly isActive: boolean;
  /** True if its service is also enabled, and runs the installed executable. */
  readonly isRunning: boolean;
}

export interface NodeFacts {
  readonly role: JoinRole;
  readonly dataDir: string;
  /** The `caHash` of its cluster. */
  readonly caHash: string | undefined;
  /** True if the node's first start has finished, and its service is enabled and active. */
  readonly isRunning: boolean;
}

/** The steps that change the host hold this lock. They go on if the connection is lost, and the next run waits. */
export const lockFile = "/run/wherry-setup.lock";
export const stepTimeoutMs = 30 * 60_000;

/** Prints one fact on each line, as NAME=VALUE. */
export const factsScript = `
[ ! -e ${lockFile} ] || flock ${lockFile} true
echo "machine=$(uname -sm)"
echo "bits=$(getconf LONG_BIT)"
echo "glibc=$(getconf GNU_LIBC_VERSION)"
echo "system=$(sed -n 's/^PRETTY_NAME=//p' /etc/os-release | tr -d '"')"
[ ! -d /run/systemd/system ] || echo systemd=1
awk '/^MemTotal:/ { print "memoryKib=" $2 } /^SwapTotal:/ { print "swapKib=" $2 }' /proc/meminfo
awk 'NR > 1 { print "swap=" $1 }' /proc/swaps
df -Pk /var/lib | awk 'NR == 2 { print "diskKib=" $4 }'
has() { command -v "$1" >/dev/null; }
is_running() { systemctl is-active --quiet "$1" && systemctl is-enabled --quiet "$1"; }

version=$(wherry version --client | sed -n 's/^Client Version: wherry //p')
if has apt-get && { [ ! -f /usr/local/bin/wherry ] || [ -L /usr/local/bin/wherry ]; }; then
  echo apt=1
  dpkg -s wherry | grep -q '^Status: .* ok installed' && [ -z "$(dpkg --audit)" ] && echo "version=$version"
elif [ -f /usr/local/share/fish/vendor_completions.d/wherry.fish ]; then echo "version=$version"; fi
! has docker || echo docker=1
echo "containers=$(timeout 20 docker ps --quiet | head -n 1)"

awk '$4 == "0A" { sub(/.*:/, "", $2); print "port=" $2 }' /proc/net/tcp /proc/net/tcp6
ss -Hltnp | sed 's/^/socket=/'
if ufw status | grep -q '^Status: active'; then echo firewall=ufw
elif firewall-cmd --state >/dev/null; then echo firewall=firewalld
elif nft list chains | grep -q 'hook input .*policy drop'; then echo firewall=nftables
elif iptables -S INPUT | grep -Eq '^-P INPUT DROP|-j (REJECT|DROP)'; then echo firewall=iptables; fi

describe_node() {
  unit=$1 pointer=$2 directory=$(sed -n 's/^WHERRY_DATA_DIR=//p' "$3" | tail -n 1 | tr -d "\\"'")
  [ -n "$directory" ] || directory=$(cat "$pointer") || directory=$4
  if [ -e "$directory/${agentStateFile}" ]; then echo role=agent
  elif [ -e "$directory/witness" ]; then echo role=witness
  elif [ -e "$directory/store" ] || [ -e "$directory/cluster-uid" ]; then echo role=server
  else
    [ -f "$pointer" ] || return 1
    if systemctl is-enabled --quiet "$unit"; then echo "missingDataDir=$directory"; else echo triedToJoin=1; fi
    return 1
  fi
  echo "dataDir=$directory"
  if [ -f "$directory/pki/ca.crt" ]; then echo "caHash=$(printf %s "$(cat "$directory/pki/ca.crt")" | sha256sum | cut -c 1-64)"
  else echo "caHash=$(cat "$directory/pki/ca.sha256")"; fi
  if is_running "$unit" && ! grep -Eq '"isSetupPending": true|"publicJoin": "pending"' "$directory/${installationRecordFile}"; then echo running=1; fi
}
${[nodeService, witnessService]
  .map((kind) => `describe_node ${kind.unit} ${kind.pointerFile} ${kind.environmentFile} ${kind.defaultDataDir}`)
  .join(" ||\n  ")}

if [ -d ${relayStateDir} ]; then
  echo "relay=$(wherry relay identity | tr -d '\\n')"
  ! systemctl is-active --quiet ${relayUnit} || echo relayActive=1
  executable=$(readlink "/proc/$(systemctl show --property MainPID --value ${relayUnit})/exe")
  if is_running ${relayUnit} && [ -f "$executable" ]; then echo relayRunning=1; fi
fi
true`;

const architectureByMachine: Readonly<Record<string, Architecture>> = {
  "Linux x86_64": "amd64",
  "Linux aarch64": "arm64",
};

export async function readHostFacts(shell: RootShell, target: string): Promise<HostFacts> {
  return parseHostFacts(await shell.run(factsScript, `check ${target}`, stepTimeoutMs));
}

export function parseHostFacts(output: string): HostFacts {
  const lines = output.split("\n").map((line) => printable(line));
  const all = (name: string) =>
    lines.flatMap((line) => (line.startsWith(`${name}=`) ? line.slice(name.length + 1) : []));
  const text = (name: string) => all(name)[0] || undefined;
  const has = (name: string) => text(name) !== undefined;
  const machine = text("machine") ?? "unknown";
  const role = joinRoles.find((name) => name === text("role"));
  const programOn = (port: number) =>
    all("socket").flatMap((line) => (line.includes(`:${port} `) ? (/\(\("([^"]+)"/.exec(line)?.[1] ?? []) : []))[0];
  const ports = all("port").map((hexadecimal) => Number.parseInt(hexadecimal, 16));
  const relay = {
    identity: tryParseJsonAs(RelayIdentity, text("relay")),
    isActive: has("relayActive"),
    isRunning: has("relayRunning"),
  };
  return {
    machine,
    architecture: text("bits") === "64" && has("glibc") ? architectureByMachine[machine] : undefined,
    system: text("system") ?? "Linux",
    hasSystemd: has("systemd"),
    memoryBytes: Number(text("memoryKib") ?? 0) * 1024,
    activeSwap: all("swap"),
    swapBytes: Number(text("swapKib") ?? 0) * 1024,
    freeDiskBytes: Number(text("diskKib") ?? 0) * 1024,
    packageKind: has("apt") ? "deb" : "archive",
    version: text("version"),
    hasDocker: has("docker"),
    hasContainers: has("containers"),
    listeners: new Map(ports.map((port) => [port, programOn(port) ?? "another program"])),
    firewall: text("firewall"),
    node: role && { role, dataDir: text("dataDir") ?? "", caHash: text("caHash"), isRunning: has("running") },
    missingDataDir: text("missingDataDir"),
    hasTriedToJoin: has("triedToJoin"),
    relay: all("relay").length > 0 ? relay : undefined,
  };
}
