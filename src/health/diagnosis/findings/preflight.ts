/** The checks of a host that `doctor --before-install`, and so install.sh, shares with `wherry up`. */
import type { HostDiagnostics, HostRoute } from "../../../env/host_inspector.ts";
import { cidrsOverlap } from "../../../lib/ipv4.ts";
import type { Finding } from "../finding.ts";
import { hostFindings, type NodeSettings } from "./host_findings.ts";

/** The findings that concern only a host that runs pods. */
const podFindingIds: readonly Finding["id"][] = [
  "DockerAway",
  "DockerOld",
  "NoLiveRestore",
  "DockerShimsNotShared",
  "ProgramMissing",
];

/** Whether Wherry can run on the host. The unit wherry.service is no problem, because it is set up afterwards. */
export function preflightFindings(hostInfo: HostDiagnostics, settings: NodeSettings, runsPods: boolean): Finding[] {
  const units = hostInfo.units && ({ wherry: "enabled", docker: runsPods ? hostInfo.units.docker : "absent" } as const);
  return hostFindings({ ...hostInfo, units }, [], settings).filter(({ id }) => runsPods || !podFindingIds.includes(id));
}

const ranges = [
  { flag: "cluster-cidr", defaultRange: "10.42.0.0/16", purpose: "pods", offset: 0 },
  { flag: "service-cidr", defaultRange: "10.43.0.0/16", purpose: "Services", offset: 1 },
] as const;
/** Pairs of networks to suggest, by the first two bytes of the first. */
const alternatives = [
  [10, 52],
  [10, 152],
  [172, 28],
  [100, 80],
] as const;

const prefixLength = (cidr: string) => Number(cidr.split("/")[1]);

/** Reports the cluster's ranges that overlap a network of the host. */
export function rangeFindings({ routes }: Pick<HostDiagnostics, "routes">, settings: NodeSettings): Finding[] {
  const used = ranges.map(({ flag, defaultRange }) => settings[flag] ?? defaultRange);
  const isFree = (range: string) =>
    ![...routes.map(({ cidr }) => cidr), ...used].some((one) => cidrsOverlap(one, range));
  return ranges.flatMap(({ flag, defaultRange, purpose, offset }): Finding[] => {
    const range = settings[flag] ?? defaultRange;
    // A wider route through a gateway, such as a provider's 10.0.0.0/8, does not say that anything uses the range.
    const isInUse = ({ cidr, hasGateway }: HostRoute) => !hasGateway || prefixLength(cidr) >= prefixLength(range);
    const overlapping = routes.filter(({ cidr }) => cidrsOverlap(cidr, range));
    const route = overlapping.find(isInUse) ?? overlapping[0];
    if (route === undefined) return [];
    const alternative = alternatives.map(([a, b]) => `${a}.${b + offset}.0.0/16`).find(isFree) ?? "CIDR";
    return [
      {
        id: "AddressesTaken",
        severity: isInUse(route) ? "high" : "low",
        finding: `this host has a route to ${route.cidr}, which overlaps the address range for ${purpose} (${range})`,
        risk: "this host and its pods cannot reach other hosts in that range, and a cluster's ranges cannot be changed later",
        command: `wherry up --${flag} ${alternative}   # or any other unused range; for the service, set WHERRY_${flag.toUpperCase().replace("-", "_")} in /etc/default/wherry`,
        autoFixable: false,
      },
    ];
  });
}

/**
 * Why a host with these routes must not become a node of an existing cluster. A network that is wider than a range is
 * no reason, because most of it stays reachable and the cluster's ranges can no longer be chosen.
 */
export function rangeConflict(routes: readonly HostRoute[], settings: NodeSettings): string | undefined {
  for (const { flag, defaultRange, purpose } of ranges) {
    const range = settings[flag] ?? defaultRange;
    const route = routes.find(({ cidr }) => cidrsOverlap(cidr, range) && prefixLength(cidr) >= prefixLength(range));
    if (route !== undefined)
      return (
        `this host has a route to ${route.cidr}, which is inside the cluster's address range for ${purpose} (${range}), ` +
        "so the host would be cut off from that network. Move that network to other addresses, or use another host"
      );
  }
  return undefined;
}

export function firewallFindings({ firewall }: HostDiagnostics): Finding[] {
  if (firewall === undefined) return [];
  const openPortCommand = { firewalld: "firewall-cmd --permanent --add-port=", ufw: "ufw allow " }[firewall];
  return [
    {
      id: "FirewallActive",
      severity: "low",
      finding: `${firewall} is active on this host`,
      risk: "the firewall may block other servers and clients; Wherry allows pod traffic automatically",
      command: ["6443/tcp", "2380/tcp"].map((port) => openPortCommand + port).join(" && "),
      autoFixable: false,
    },
  ];
}
