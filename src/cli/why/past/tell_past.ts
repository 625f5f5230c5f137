/** Reads and words the past of an app or of a plain workload. */

import { wherryCommand } from "../../../health/diagnosis/command_text.ts";
import type { WorkloadView } from "../../../health/diagnosis/observation.ts";
import { dayMs } from "../../../health/diagnosis/past.ts";
import { incidentDays } from "../../../wherry_api/cluster/incidents.ts";
import type { Cli } from "../../cli.ts";
import { textWidth } from "../../output/word_wrap.ts";
import { readNamespaceHealth } from "../../status/own_apps.ts";
import { type PastTextOptions, pastSections } from "./past_text.ts";
import { PastReader, type PastSubject } from "./read_past.ts";

export interface AskedPeriod {
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
}

export async function tellPast(
  cli: Cli,
  subject: PastSubject,
  isOneService: boolean,
  { sinceMs, untilMs }: AskedPeriod,
  command: PastTextOptions["command"],
) {
  const { clock, terminal } = cli.env;
  const nowMs = clock.now();
  const isAsked = (sinceMs ?? untilMs) !== undefined;
  const endMs = Math.min(untilMs ?? nowMs, nowMs);
  const within = { startMs: Math.max(sinceMs ?? endMs - dayMs, nowMs - incidentDays * dayMs), endMs };
  const reader = new PastReader(cli, subject, isOneService);
  const past = await reader.read(within, isAsked);
  const width = textWidth(terminal);
  const timeZone = clock.timeZone ?? "UTC";
  return {
    past,
    story: pastSections(past, { nowMs, width, timeZone, isAsked, command }),
  };
}

export async function tellWorkloadPast(
  cli: Cli,
  { typeName, name, namespace = "" }: WorkloadView,
  period: AskedPeriod,
) {
  const { health } = await readNamespaceHealth(cli, namespace, { isFresh: false });
  const workloads = health.apps.filter((one) => one.typeName === typeName && one.name === name);
  if (workloads.length === 0) return undefined;
  const subject = { id: { type: "manifests", name, namespace }, record: undefined, workloads, releases: [] } as const;
  return tellPast(cli, subject, true, period, (verb, ...flags) =>
    wherryCommand([verb, `${typeName}/${name}`, ...flags], namespace),
  );
}
