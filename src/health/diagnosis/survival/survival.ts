/** Judges whether each app would answer after the loss of any one server. See ../DESIGN.md. */
import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { promiseOf } from "../../../kinds/storage/replicated.ts";
import { type SurvivalGap, type SurvivalReport, shortList } from "../../../wherry_api/cluster/survival.ts";
import type { ClusterApp } from "../apps.ts";
import { wherryCommand } from "../command_text.ts";
import { projectOf } from "../project_of.ts";
import { type DomainInput, judgeDomains } from "./domain_gaps.ts";
import { itemsUsedBy, type ServiceInput, serviceGaps } from "./service_gaps.ts";

export interface Membership {
  readonly members: readonly { readonly name: string; readonly connected: boolean }[];
  readonly tolerates: number;
}

export interface SurvivalInput extends ServiceInput, DomainInput {
  /** Undefined with an external etcd. */
  readonly membership: Membership | undefined;
  /** The workloads outside forks. */
  readonly workloads: readonly ClusterApp[];
  /** The Git source that deploys the project. */
  readonly sourceOf: (namespace: string, project: string) => string | undefined;
}

/** A DaemonSet's pods belong to their nodes, and visitors do not wait for a Job unless a domain leads to it. */
export const isService = ({ kind, status, domainChecks, template }: ClusterApp): boolean =>
  status.wanted > 0 &&
  kind !== "DaemonSet" &&
  (domainChecks.length > 0 || (kind !== "CronJob" && (template.restartPolicy ?? "Always") === "Always"));

export const domainsOf = (workloads: readonly ClusterApp[]): string[] => [
  ...new Set(workloads.flatMap(({ domainChecks }) => domainChecks.flatMap(({ host }) => host || []))),
];

export function judgeSurvival(input: SurvivalInput): SurvivalReport {
  const { membership } = input;
  const gaps = clusterGaps(membership, input.nodes);
  const byProject = Map.groupBy(input.workloads.filter(isService), (one) => `${one.namespace}/${projectOf(one).name}`);
  const apps = [...byProject.values()].flatMap(([first, ...others]) => {
    if (first === undefined) return [];
    const { namespace } = first;
    const { name, origin } = projectOf(first);
    const services = [first, ...others];
    const volumes = services
      .flatMap(({ pods }) => itemsUsedBy(pods, input.items))
      .flatMap(({ volume }) => volume ?? []);
    const app = { namespace, name, ...(volumes.length > 0 && { promise: promiseOf(volumes) }) };
    // While a server is down, every app lacks a copy or a place to go, and only that server's return helps.
    if (hasLostMember(membership)) return { ...app, survives: false, gaps: [], conditions: [] };
    const command = failoverCommand(namespace, name, input.sourceOf(namespace, name));
    const domains = judgeDomains(domainsOf(services), input);
    const own = [...serviceGaps(services, origin === "compose" ? command : undefined, input), ...domains.gaps];
    const conditions = [...domains.conditions, ...(membership ? [] : ["the external etcd keeps its quorum"])];
    const domainConditions = domains.conditions.length || undefined;
    return { ...app, survives: gaps.length + own.length === 0, gaps: own, conditions, domainConditions };
  });
  return { gaps, apps };
}

const failoverCommand = (namespace: string, name: string, source: string | undefined) =>
  source === undefined
    ? wherryCommand(["deploy", "--name", name, "--failover"], namespace === name ? undefined : namespace)
    : wherryCommand(["source", "set", source, "--failover"]);

export const hasLostMember = (membership: Membership | undefined): boolean =>
  membership?.tolerates === 0 && membership.members.some(({ connected }) => !connected);

export const clusterGaps = (membership: Membership | undefined, nodes: readonly Observed<Node>[]): SurvivalGap[] => [
  ...quorumGaps(membership),
  ...networkGaps(nodes),
];

function quorumGaps(membership: Membership | undefined): SurvivalGap[] {
  if (membership === undefined || membership.tolerates > 0) return [];
  const gap = (problem: string, remedy: string): SurvivalGap[] => [{ part: "quorum", problem, remedy }];
  const lost = membership.members.filter(({ connected }) => !connected).map(({ name }) => name);
  const problem = `the cluster cannot lose another server while it lacks ${shortList(lost)}`;
  if (lost.length > 0) return [{ part: "quorum", problem, remedy: "start it, or replace it", isAdvice: true }];
  if (membership.members.length === 2)
    return gap(
      "neither of two servers can take over alone: they need a third server or a witness",
      wherryCommand(["token", "create", "--role", "witness"]),
    );
  return gap("too few servers can write for the others to take over", wherryCommand(["member", "list"]));
}

function networkGaps(nodes: readonly Observed<Node>[]): SurvivalGap[] {
  const names = nodes
    .filter(({ status }) => status.conditions?.some((one) => one.type === "NetworkProblem" && one.status === "True"))
    .map(({ metadata }) => metadata.name);
  if (names.length === 0) return [];
  const problem = `the network between the services has a problem on ${shortList(names)}`;
  return [{ part: "network", problem, remedy: wherryCommand(["doctor"]) }];
}
