import type { Cluster } from "./cluster.ts";
import type { Polled } from "./hooks.ts";
import type { Members } from "./model/members.ts";
import type { OwnApp } from "./scope.ts";

/** What every view in the route table receives. */
export interface ViewProps {
  /** The decoded parts of the URL after the route's name: ["add"] for #/servers/add. */
  readonly routeParams: readonly string[];
  /** The namespace of a user who may not read all, or the filter of the Objects pages. Undefined means all. */
  readonly namespace: string | undefined;
  readonly cluster: Cluster;
  /** Set if the user was invited to some apps only. */
  readonly ownApps?: readonly OwnApp[] | undefined;
  /** False if an access review has refused the user a deploy. */
  readonly mayDeploy: boolean;
  /** The members of the cluster's Raft group. */
  readonly members: Polled<Members>;
  readonly nowMs: number;
}
