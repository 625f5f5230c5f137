/** Finds the names under which the cluster's DNS shows Services to an app. This module does no I/O. */
import { clusterRecordsOf, type DnsService, type RecordSources } from "../../dns/cluster_records.ts";
import { haveCommonNetwork } from "../../dns/short_names.ts";

/** The keys have no `.svc` or cluster domain. As in DNS, the app's own names win over those on a shared network. */
export function internalNames(namespace: string, sources: Omit<RecordSources, "slices">): Map<string, DnsService> {
  const { services } = clusterRecordsOf({ ...sources, slices: [] });
  const own = services.filter((one) => one.namespace === namespace);
  const neighbours = services.filter((one) => own.some((mine) => haveCommonNetwork(mine, one)));
  const entriesOf = (service: DnsService, suffix = "") =>
    [service.name, ...(service.otherNames ?? [])].map((name) => [name + suffix, service] as const);
  return new Map([
    ...neighbours.flatMap((one) => entriesOf(one)).filter(([name]) => !name.includes(".")),
    ...services.flatMap((one) => entriesOf(one, `.${one.namespace}`)),
    ...own.flatMap((one) => entriesOf(one)),
  ]);
}
