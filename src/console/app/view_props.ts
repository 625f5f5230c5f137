import type { Cluster } from "./cluster.ts";
import type { Polled } from "./hooks.ts";
import type { Members } from "./model/members.ts";

/** What every view in the route table receives. */
export interface ViewProps {
  /** The decoded parts of the URL after the route's name: ["add"] for #/servers/add. */
  readonly routeParams: readonly string[];
  /** The namespace filter. Undefined means all namespaces. */
  readonly namespace: string | undefined;
  readonly cluster: Cluster;
  /** The members of the cluster's Raft group. */
  readonly members: Polled<Members>;
  readonly nowMs: number;
}
