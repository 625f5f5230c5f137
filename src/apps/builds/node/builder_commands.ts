/**
 * Generates the commands and files that are used inside a builder. A builder is a temporary container that runs one
 * build with its own Docker daemon. This module does no I/O.
 */
import { buildStepIpv6Cidr, podIpv6Cidr } from "../../../lib/node_ipv6.ts";
import { tarEnd, tarHeader, tarPadding } from "../../../lib/tar.ts";
import { metadataIpv6Addresses } from "../../../wherry_api/networking/link_local.ts";
import type { EgressPolicy, RegistryLogin } from "../operations.ts";
import { type BuildSpec, contextDirectory } from "../protocol.ts";
import { dockerConfigOf } from "./docker_config.ts";

export const daemonSocket = "/run/wherry-builder.sock";
/** The directory in which the context's archive is unpacked. It is in the container's writable layer. */
export const contextsRoot = "/contexts";
/** The directory of the Dockerfile, the secrets and the registry logins. It is on a tmpfs. */
export const inputsRoot = "/run/inputs";
/**
 * The directory of buildx's settings. buildx stores a random ID there, which BuildKit uses as the cache key for the
 * build context. The directory is temporary on purpose: each builder gets a new ID, so BuildKit rereads the entire
 * context. With a cached context, BuildKit could miss a changed file that kept its size and mtime.
 */
export const dockerConfigDirectory = `${inputsRoot}/docker`;
/** The name of the built image inside the builder. */
export const resultTag = "wherry.invalid/result:build";
/** A directory that exists only in a cache that uses the containerd image store. */
export const containerdCacheMarker = "buildkit/containerd-overlayfs";

/**
 * The network in which the Dockerfile's RUN steps execute. It uses a link-local range, so that it cannot overlap an
 * address that the build connects to.
 */
const stepNetwork = { cidr: "169.254.200.0/24", gateway: "169.254.200.1/24" };

const unrestricted: EgressPolicy = { rules: ["return"], dnsProtocols: ["tcp", "udp"] };

/** The flags that give the steps IPv6. */
export const daemonIpv6Flags = ["--ipv6", `--fixed-cidr-v6=${buildStepIpv6Cidr}`];

/**
 * The nftables rules of the builder's network namespace. The `output` chain covers the daemon, and the `forward` chain
 * covers the RUN steps. The startup script fills the set `resolvers`. With `deniedIpv6`, IPv6 may leave through
 * eth1, the link to the pods' bridge.
 */
export function firewallRules(
  deniedAddresses: readonly string[],
  egress = unrestricted,
  deniedIpv6?: readonly string[],
): string {
  const ipv6Rules = deniedIpv6 && [
    ...["fe80::/10", podIpv6Cidr, ...metadataIpv6Addresses, ...deniedIpv6].map((one) => `ip6 daddr ${one} reject`),
    'meta nfproto ipv6 oifname "eth1" accept',
  ];
  const ipv6Nat = `
table ip6 builder {
  chain postrouting { type nat hook postrouting priority 100; ip6 saddr ${buildStepIpv6Cidr} oifname "eth1" masquerade; }
}`;
  const acceptNeighbours = deniedIpv6 ? "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept; " : "";
  const denied = ["169.254.0.0/16", ...deniedAddresses].join(", ");
  const dns = egress.dnsProtocols.map((protocol) => `ip daddr @resolvers ${protocol} dport 53 accept`);
  return `table inet builder {
  set resolvers { type ipv4_addr; }
  set denied { type ipv4_addr; flags interval; auto-merge; elements = { ${denied} } }
  chain egress {
    ct direction reply accept
    ${dns.join("\n    ")}
    ip daddr @denied reject
    ${[...(ipv6Rules ?? []), "meta nfproto ipv6 reject"].join("\n    ")}
    ${egress.rules.join("\n    ")}
    reject
  }
  chain output { type filter hook output priority 0; oifname "lo" accept; ${acceptNeighbours}jump egress; }
  chain forward { type filter hook forward priority 0; iifname != "docker0" ct direction original drop; jump egress; }
  chain input { type filter hook input priority 0; iifname != "lo" ct state new reject; }
}
table ip builder {
  chain postrouting { type nat hook postrouting priority 100; ip saddr ${stepNetwork.cidr} masquerade; }
}${deniedIpv6 ? ipv6Nat : ""}`;
}

/** The builder's first process. Its first argument is the firewall rules, and the others are flags for dockerd. */
export const startupScript = `set -eu
printf '%s\\n' "$1" | nft -f -
shift
while read -r keyword address _; do
  case "$keyword $address" in
    *:*) ;;
    "nameserver "*) nft add element inet builder resolvers "{ $address }" ;;
  esac
done </etc/resolv.conf
# With cgroups v2, a cgroup that has processes cannot pass its controllers on to the steps' cgroups.
if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
  mkdir /sys/fs/cgroup/daemon
  for _ in $(seq 100); do
    for pid in $(cat /sys/fs/cgroup/cgroup.procs); do echo "$pid" >/sys/fs/cgroup/daemon/cgroup.procs || true; done
    sed 's/[^ ][^ ]*/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control && break
  done 2>/dev/null
fi
ionice -c 2 -n 7 -p $$ || true
# In the containerd store, any prune makes BuildKit forget the steps that are based on a loaded image.
if [ ! -d /var/lib/docker/${containerdCacheMarker} ]; then
  mkdir -p /etc/docker
  echo '{"features": {"containerd-snapshotter": false}}' >/etc/docker/daemon.json
fi
dockerd --host unix://${daemonSocket} --group 0 --log-level error --bip ${stepNetwork.gateway} \\
  --mtu "$(cat /sys/class/net/eth0/mtu)" --iptables=false --ip6tables=false --userland-proxy=false "$@" &
daemon=$!
# Standard input closes when Wherry exits, and the builder must not outlive the process that watches it.
exec 3<&0
{ read -r _ <&3 || true; kill -KILL "$daemon"; } &
wait "$daemon"
`;

/**
 * Returns a command that unpacks a tar archive from standard input into `directory`. To run a second command after
 * unpacking, append that command to the returned array.
 */
export const unpackCommand = (directory: string): string[] => [
  ...["sh", "-c", 'mkdir -p "$0" && tar --extract --numeric-owner --warning=no-timestamp -f - -C "$0" && exec "$@"'],
  directory,
];

/** The archive to unpack into `inputsRoot`. */
export function inputsArchive({ dockerfile, secrets }: BuildSpec, logins: readonly RegistryLogin[]): Uint8Array[] {
  const files: [path: string, content: Uint8Array][] = [
    ["docker/config.json", Buffer.from(JSON.stringify(dockerConfigOf(logins)))],
    ["dockerfile/Dockerfile", Buffer.from(dockerfile)],
    // This file has no rules. It overrides the context's .dockerignore, because the client has already applied the
    // ignore rules, possibly from a different file.
    ["dockerfile/Dockerfile.dockerignore", Buffer.from("# No rules.\n")],
    ...Object.entries(secrets).map(([id, value]): [string, Uint8Array] => [
      `secrets/${id}`,
      Buffer.from(value, "base64"),
    ]),
  ];
  return [
    ...files.flatMap(([path, content]) => [
      tarHeader({ path, type: "file", mode: 0o600, size: content.length }),
      content,
      tarPadding(content.length),
    ]),
    tarEnd,
  ];
}

export function buildCommand({ args, target, labels = {}, noCache, pull, secrets, contexts }: BuildSpec): string[] {
  const sourceOf = (image: string | undefined, index: number) =>
    image === undefined ? `${contextsRoot}/${contextDirectory(index)}` : `docker-image://${image}`;
  return [
    ...["ionice", "-t", "-c", "2", "-n", "7"],
    ...[
      "docker-buildx",
      "build",
      "--progress=plain",
      `--tag=${resultTag}`,
      `--file=${inputsRoot}/dockerfile/Dockerfile`,
    ],
    ...Object.entries(args).map(([name, value]) => `--build-arg=${name}=${value}`),
    ...(target === undefined ? [] : [`--target=${target}`]),
    ...Object.entries(labels).map(([name, value]) => `--label=${name}=${value}`),
    ...(noCache ? ["--no-cache"] : []),
    ...(pull ? ["--pull"] : []),
    ...Object.keys(secrets).map((id) => `--secret=id=${id},src=${inputsRoot}/secrets/${id}`),
    ...contexts.map(({ name, image }, index) => `--build-context=${name}=${sourceOf(image, index)}`),
    `${contextsRoot}/${contextDirectory()}`,
  ];
}
