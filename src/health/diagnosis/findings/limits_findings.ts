/** Findings about the connections that an app's limits have refused. */
import { humanDuration } from "../../../lib/duration.ts";
import type { RefusedConnections } from "../../../wherry_api/access/connections.ts";
import type { ClusterApp } from "../apps.ts";
import { appCommand } from "../command_text.ts";
import type { Finding } from "../finding.ts";

/** An app that scans ports must not fill the report. */
const maxNamed = 5;

/** One finding stands for the connections of a service that one command allows. */
export function limitsFindings(report: RefusedConnections, workloads: readonly ClusterApp[]): Finding[] {
  const { items, unasked, isForAdmin } = report;
  const refusals = items.map((one) => {
    const workload = workloads.find(
      ({ kind, namespace, pods }) =>
        kind !== "Pod" && namespace === one.namespace && pods.some(({ metadata }) => metadata.name === one.pod),
    );
    return { ...one, about: `${one.namespace}/${workload?.name ?? one.app}` };
  });
  // The pod of an older refusal may have been replaced.
  const distinct = refusals.filter(
    (one) =>
      one.pod !== undefined ||
      !refusals.some(({ pod, namespace, to }) => pod && namespace === one.namespace && to === one.to),
  );
  const refused = [...Map.groupBy(distinct, ({ about, command }) => `${about} ${command}`).values()].flatMap((group) =>
    group.slice(0, 1).map(({ about, app, namespace, secondsAgo, command }): Finding => {
      const all = [...new Set(group.map(({ to }) => to))];
      const named =
        all.slice(0, maxNamed).join(", ") + (all.length > maxNamed ? ` and ${all.length - maxNamed} more` : "");
      const advice = command ? "" : isForAdmin ? ". They cannot be allowed" : ". Ask an admin to run this";
      return {
        id: "ConnectionRefused",
        about,
        severity: "medium",
        finding: `the limits of ${app} have refused its connections to ${named}, last ${humanDuration(secondsAgo * 1000)} ago${advice}`,
        risk: "what needs these connections times out",
        command: command ?? appCommand("status", { name: app, namespace }),
        autoFixable: false,
      };
    }),
  );
  const unknown = unasked.map(
    ({ app, namespace, node }): Finding => ({
      id: "RefusalsUnknown",
      about: `${namespace}/${app}`,
      severity: "low",
      finding: `the server ${node} could not be asked which connections the limits of ${app} have refused`,
      risk: "a refused connection may be missing here",
      command: "wherry status",
      autoFixable: false,
    }),
  );
  return [...refused, ...unknown];
}
