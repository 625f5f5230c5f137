/** `wherry status APP`. */

import { objectName } from "../../apps/compose/project/names.ts";
import { readList } from "../../client/rest/object.ts";
import { workloadStateOf } from "../../health/diagnosis/app_state.ts";
import { appCommand } from "../../health/diagnosis/command_text.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { hasSyncWritesMark } from "../../kinds/storage/replicated.ts";
import { ageOf } from "../../lib/duration.ts";
import { type FailoverPromise, promiseTexts } from "../../wherry_api/cluster/survival.ts";
import { armedAnnotation, hasFailoverMark } from "../../wherry_api/deploy/failover.ts";
import { usageText } from "../../wherry_api/metrics/node_memory.ts";
import { localPortsOf, loopbackAddress } from "../../wherry_api/networking/local_ports.ts";
import { gapsOf, recoveryText } from "../../wherry_api/storage/continuous_backup.ts";
import type { Cli } from "../cli.ts";
import { ExitError } from "../errors.ts";
import { alignTabs, kubectlDescribeTabStops } from "../output/tab_writer.ts";
import { printable } from "../output/table.ts";
import { describeEntries, isEmpty } from "../relay/relay_api.ts";
import { hostOfUrl, type RelayStanding, readRelayStanding } from "../relay/standing.ts";
import { listSourcesOrEmpty } from "../sources/source_api.ts";
import { findingLines } from "../status/apps.ts";
import { readMembers } from "../status/members.ts";
import { readUsage, type UsageOf } from "../status/memory.ts";
import { outsideDataLines, outsideDataReport, readOutsideData } from "../status/outside_data.ts";
import { quarantineLines } from "../status/quarantine.ts";
import { readBackupLines } from "./backup_lines.ts";
import { sourceNameOf } from "./find_app.ts";
import { select } from "./selection.ts";
import { type AppState, currentRelease, pauseText, readAppState, stateToJson } from "./state.ts";

/** Exits with 1 for what fails `wherry status`, and if nothing of the app is deployed. */
export async function printAppStatus(
  cli: Cli,
  argument: string,
  { isJson, isFresh }: { readonly isJson: boolean; readonly isFresh: boolean },
): Promise<void> {
  const selection = await select(cli, argument);
  const { type, name: app, namespace } = selection.id;
  const [state, data] = await Promise.all([
    readAppState(cli, selection, { isFresh }),
    type === "compose" ? readOutsideData(cli, { namespace, app }, { isFresh }) : undefined,
  ]);
  const healthy = state.workloads.length > 0 && !state.findings.some(({ severity }) => severity === "high");
  const namespaces = state.workloads.map((one) => one.namespace);
  const [promise, usageOf, relay] = await Promise.all([
    readPromise(cli, state),
    readUsage(cli, namespaces),
    readRelayStanding(cli, { namespace, app: objectName(app) }, state.urls),
  ]);
  const memory = memoryOf(state, usageOf);
  const relayed = [...state.urls.filter((url) => isPublic(url, relay)), ...(relay?.publicAddresses ?? [])];
  const report = {
    healthy,
    ...stateToJson(state),
    ...(relayed.length > 0 && { relayed }),
    promise,
    memory,
    ...outsideDataReport(data),
  };
  await cli.print(
    isJson
      ? JSON.stringify(report, null, 4)
      : await statusText(cli, state, { promise, memory, relay }, outsideDataLines(data)),
  );
  if (!healthy) throw new ExitError(1);
}

function memoryOf({ workloads }: AppState, usageOf: UsageOf) {
  const total = usageOf(workloads);
  const services = workloads.flatMap((one) => {
    const usage = usageOf([one]);
    return usage ? [{ name: one.name, ...usage }] : [];
  });
  return total && { ...total, services };
}

/** It is read from the claims, because an app's own users may not read volumes. */
async function readPromise(cli: Cli, { id, workloads }: AppState): Promise<FailoverPromise | undefined> {
  const names = workloads
    .flatMap(({ template }) => template.volumes ?? [])
    .map((one) => one.persistentVolumeClaim?.claimName);
  if (!workloads.some(hasFailoverMark) || !names.some(Boolean)) return undefined;
  // The claims lose their mark as a failover begins, so they say nothing about an app that is down.
  if (workloads.some(({ status }) => status.wanted > 0 && status.ready === 0)) return undefined;
  const { api } = await cli.session();
  const claims = await readList(api, persistentVolumeClaimKind, id.namespace).catch(() => []);
  const marks = claims
    .filter(({ metadata }) => names.includes(metadata.name))
    .map(({ metadata }) => metadata.annotations?.[armedAnnotation]);
  // A single server promises nothing, and has nothing to fix.
  if (marks.length === 0 || (await readMembers(api).catch(() => undefined))?.members.length === 1) return undefined;
  if (workloads.some(hasSyncWritesMark)) return marks.every((mark) => mark === "sync") ? "inSync" : "unprotected";
  return marks.includes(undefined) ? "manual" : "lastSeconds";
}

/** The record lists a port as the files have it, such as "0.0.0.0:5432/tcp". Only its Service says if it is closed. */
function withServedAddress(port: string, { workloads }: AppState): string {
  const localPorts = workloads.flatMap(({ services }) => services).flatMap(localPortsOf);
  const local = localPorts.map((one) => one.toLowerCase()).find((one) => port === `0.0.0.0:${one}`);
  return local === undefined ? port : `${loopbackAddress}:${local}`;
}

const publicMark = "(public through the relay)";

const isOutdated = (url: string, relay: RelayStanding | undefined) =>
  relay?.outdated.some(({ domain }) => domain === hostOfUrl(url));

const isPublic = (url: string, relay: RelayStanding | undefined) =>
  relay?.listed.domains.includes(hostOfUrl(url)) && !isOutdated(url, relay);

function withRelayMark(url: string, relay: RelayStanding | undefined): string {
  if (isPublic(url, relay)) return `${url} ${publicMark}`;
  if (isOutdated(url, relay)) return `${url} (leads to a former relay: see wherry relay status)`;
  return relay?.privateDomains.includes(hostOfUrl(url)) ? `${url} (not through the relay)` : url;
}

async function statusText(
  cli: Cli,
  state: AppState,
  {
    promise,
    memory,
    relay,
  }: { promise: FailoverPromise | undefined; memory: ReturnType<typeof memoryOf>; relay: RelayStanding | undefined },
  dataLines: readonly string[],
): Promise<string> {
  const nowMs = cli.env.clock.now();
  const source = sourceNameOf(state);
  const [sources, quarantine, backups] = await Promise.all([
    source ? listSourcesOrEmpty(cli) : [],
    quarantineLines((await cli.session()).api, state.id.namespace),
    // An app's own users may not read the state of the backups.
    readBackupLines(cli, state).catch(() => []),
  ]);
  const isPaused = sources.some((one) => one.name === source && one.pausedBy);
  const pause = isPaused ? `, paused. To deploy new commits again, run: wherry source resume ${source}` : "";
  const { id, health, urls, workloads, findings, record } = state;
  const whyUnprotected = promise === "unprotected" ? ". For the cause, run: wherry status" : "";
  const release = currentRelease(state);
  const origin = release?.restores === undefined ? "" : `, a rollback to ${release.restores}`;
  const outcome = release?.outcome === "deployed" ? "" : ` (${release?.outcome})`;
  const nameWidth = Math.max(...workloads.map(({ name }) => name.length));
  const serviceLines = workloads.map((one) => {
    const { ready, wanted, reason } = one.status;
    const cause = one.status.state === "starting" && reason ? `: ${reason}` : "";
    return `${one.name.padEnd(nameWidth)}  ${workloadStateOf(one)}${wanted > 0 ? `, ${ready} of ${wanted} ready` : ""}${cause}`;
  });
  const shown = record?.services.filter(({ workload }) => workloads.some(({ name }) => name === workload)) ?? [];
  const parts = memory?.services.map((one) => `${one.name} ${usageText(one)}`) ?? [];
  const rows: [title: string, lines: readonly string[]][] = [
    ["App", [id.name]],
    [
      "Health",
      [pauseText(state) ?? (health === "stopped" ? `stopped. To start it, run: ${appCommand("start", id)}` : health)],
    ],
    ["Quarantine", quarantine],
    ["URL", urls.map((url) => withRelayMark(url, relay))],
    [
      "Ports",
      [
        ...shown.flatMap(({ ports }) => ports).map((port) => withServedAddress(port, state)),
        ...(relay?.publicAddresses ?? []).map((address) => `${address} ${publicMark}`),
      ],
    ],
    [
      "Relay",
      relay && !isEmpty(relay.unheld)
        ? [`${describeEntries(relay.unheld)}: published, but the app no longer serves that`]
        : [],
    ],
    [
      "Release",
      release
        ? [`${release.number}${outcome}${origin}, deployed ${ageOf(release.at, nowMs)} ago by ${release.user}`]
        : [],
    ],
    ["Git source", source === undefined ? [] : [source + pause]],
    ["Services", serviceLines],
    ["Memory", memory ? [usageText(memory) + (parts.length > 1 ? ` (${parts.join(", ")})` : "")] : []],
    ["Failover", promise === undefined ? [] : [promiseTexts[promise] + whyUnprotected]],
    ["Backups", backups],
    ["Recovery", state.continuousBackups.map((one) => `${one.service} ${recoveryText(one)}`)],
    [
      "Gaps",
      state.continuousBackups.flatMap(({ service, periods }) =>
        gapsOf(periods).map(({ from, to }) => `${service} from ${from} to ${to}`),
      ),
    ],
  ];
  const lines = rows.flatMap(([title, texts]) =>
    texts.map((text, at) => `${at === 0 ? `${title}:` : ""}\t${printable(text)}`),
  );
  const problems = findingLines(findings);
  return alignTabs([...lines, ...problems, ...dataLines].join("\n"), kubectlDescribeTabStops);
}
