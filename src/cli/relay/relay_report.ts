/** Formats `wherry relay status`. Does no I/O. */
import type { Owner, Published, RelayCheck } from "../../wherry_api/networking/relay.ts";
import { describeOutdated } from "../../wherry_api/networking/relay_names.ts";
import { relayApiPort } from "../../wherry_api/networking/relay_ports.ts";
import { alignTabs, kubectlTableTabStops } from "../output/tab_writer.ts";
import { printable } from "../output/table.ts";
import { pausedNotice, type RelayInUse } from "./relay_api.ts";

interface Row {
  readonly name: string;
  readonly app: string;
  readonly domain?: string;
  readonly port?: number;
}

function appOf(owner: Owner | undefined): string {
  if (owner === undefined) return "(console)";
  return owner.app === owner.namespace ? owner.app : `${owner.namespace}/${owner.app}`;
}

export const publishedRows = ({ domains, ports, isApiPublished }: Published): Row[] => [
  ...domains.map(({ domain, owner }) => ({ name: domain, app: appOf(owner), domain })),
  ...ports.map(({ port, owner }) => ({ name: `port ${port}`, app: appOf(owner), port })),
  ...(isApiPublished ? [{ name: `port ${relayApiPort}`, app: "(API)", port: relayApiPort }] : []),
];

const table = (rows: readonly (readonly string[])[]) =>
  alignTabs(rows.map((cells) => cells.map(printable).join("\t")).join("\n"), kubectlTableTabStops);

/** A port gets no visit, because that would reach the app. */
function resultOf({ domain, port }: Row, check: RelayCheck | undefined): string {
  if (domain !== undefined && check?.unheldDomains?.includes(domain))
    return "not passed, because the app does not have this domain now";
  if (port !== undefined && check?.unheldPorts?.includes(port))
    return "not passed, because the app does not have this port open now";
  if (check?.outdatedDomains?.some((one) => one.domain === domain)) return "leads to a former relay";
  const closed = check?.servers.flatMap(({ link }) => link.closedPorts).find((one) => one.port === port);
  const visit = check?.domains.find((one) => one.domain === domain);
  return closed?.problem ?? visit?.problem ?? (visit === undefined ? "not checked" : "ok");
}

export const hasProblem = ({
  servers,
  ports,
  domains,
  unheldDomains = [],
  unheldPorts = [],
  outdatedDomains = [],
}: RelayCheck): boolean =>
  unheldDomains.length + unheldPorts.length + outdatedDomains.length > 0 ||
  servers.some(({ link }) => !link.isConnected || link.closedPorts.length > 0) ||
  [...ports, ...domains].some(({ problem }) => problem !== undefined);

export function describeRelay({ relay, isActive, published }: RelayInUse, check: RelayCheck | undefined): string {
  const ips = relay.ips.filter((ip) => ip !== relay.address);
  const facts = [
    ["Relay:", `${relay.address}${ips.length > 0 ? ` (${ips.join(", ")})` : ""}, Wherry ${relay.version}`],
    ...(isActive ? [] : [["Paused:", pausedNotice]]),
    ...(check?.servers ?? []).map(({ name, link }) => [
      `Server ${name}:`,
      link.isConnected ? "connected" : (link.problem ?? "not connected"),
    ]),
    ...(check?.ports ?? []).map(({ port, problem }) => [`Port ${port}:`, problem ?? "ok"]),
  ];
  const rows = publishedRows(published).map((row) => [row.name, row.app, resultOf(row, check)]);
  const list =
    rows.length > 0
      ? table([["PUBLISHED", "APP", "CHECK"], ...rows])
      : "Nothing is published. To publish an app, run: wherry deploy --relay";
  const steps = (check?.outdatedDomains ?? []).map((one) => printable(describeOutdated(one)));
  return [table(facts), list, ...steps].join("\n\n");
}
