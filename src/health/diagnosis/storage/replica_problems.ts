/**
 * Finds replicated volumes that pods cannot use, or that would not survive the loss of their node.
 *
 * A volume's `ReplicaRecord` is an annotation on its PersistentVolume, with these fields among others:
 * - `holder`: the node with the writable data.
 * - `standby`: the node that receives copies.
 * - `armed`: whether the volume is ready for automatic failover.
 */

import type { Node } from "../../../kinds/core/node.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import {
  estimateReplicationLagMs,
  isReplicated,
  isUnprotected,
  type ReplicaRecord,
  replicaAnnotation,
  replicationParameters,
  shutdownAnnotation,
} from "../../../kinds/storage/replicated.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { isOutOfService, isRuntimeDown } from "../../../wherry_api/node/runtime_down.ts";
import { isUnreachable } from "../causes/node_causes.ts";
import { wherryCommand } from "../command_text.ts";
import type { Cause } from "../diagnosis.ts";
import type { Finding, Severity } from "../finding.ts";
import { jointRestartHint, jointRestartRemedy, type RefusalState, refusalOf } from "../refused_nodes.ts";
import { podsUsing } from "./local_volumes.ts";
import type { NodeCopies } from "./storage_state.ts";
import { listVolumeProtections, type ProtectionInput, type VolumeProtection } from "./volume_protection.ts";

export interface ReplicaInput extends ProtectionInput, RefusalState {
  readonly nowMs: number;
  /** Empty if the user may not list nodes. */
  readonly nodes: readonly Observed<Node>[];
  readonly servers?: { readonly hasQuorum: boolean; readonly members?: readonly unknown[] } | undefined;
  readonly nodeStorage?: readonly NodeCopies[];
}

/**
 * How long a transitional state may last before it is reported. Choosing a standby, promoting it and arming failover
 * normally take seconds.
 */
const transitionGraceMs = 60_000;
/** How long the first copy may take before it is reported. The period is long because the volume may be large. */
const firstCopyGraceMs = 30 * 60_000;

export function replicaFindings(input: ReplicaInput): Finding[] {
  return replicatedVolumesToCheck(input).flatMap((protection): Finding[] => {
    const outage = outageOf(protection, input);
    if (outage === undefined)
      return protection.record === undefined
        ? []
        : [
            ...(isSingleServer(input) ? [] : standbyFindings(protection, protection.record, input)),
            ...strandedFindings(protection, input),
          ];
    const { id, summary, risk, remedyCommand, hint } = outage;
    const commandLine = `${remedyCommand}   # ${hint}`;
    return [
      {
        id,
        about: protection.about,
        severity: "high",
        finding: summary,
        subjects: subjectsOf(protection.about),
        risk,
        command: commandLine,
        autoFixable: false,
      },
    ];
  });
}

/** Explains why these pods cannot use their replicated volumes. */
export function volumeReplicaCauses(input: ReplicaInput & { readonly pods: readonly Observed<Pod>[] }): Cause[] {
  return replicatedVolumesToCheck(input)
    .filter(({ namespace, claim: name }) => podsUsing(input.pods, { namespace, name }).length > 0)
    .flatMap((protection) => outageOf(protection, input) ?? [])
    .map(({ id, summary, risk, remedyCommand, hint }) => ({
      id,
      summary,
      evidence: risk,
      remedy: { text: `${hint.charAt(0).toUpperCase()}${hint.slice(1)}`, command: remedyCommand },
    }));
}

/**
 * Returns the replicated volumes to check. Volumes whose holder is lost are omitted, because lost_holders.ts reports
 * them.
 */
function replicatedVolumesToCheck(input: ReplicaInput): VolumeProtection[] {
  return listVolumeProtections(input).filter(
    ({ volume, record }) =>
      isReplicated(volume) &&
      (record === undefined || record.state === "Conflict" || !isNodeLost(record.holder, input)),
  );
}

interface Outage extends Pick<Cause, "summary"> {
  readonly id: Cause["id"] & Finding["id"];
  readonly risk: string;
  /** The command to run. */
  readonly remedyCommand: string;
  /** When or why to run the command. */
  readonly hint: string;
}

function outageOf(protection: VolumeProtection, input: ReplicaInput): Outage | undefined {
  const { about, claim, namespace, record, volume } = protection;
  const copiesCommand = wherryCommand(["volume", "copies", claim], namespace);
  if (record === undefined)
    return {
      id: "ReplicaRecordUnreadable",
      summary: `the annotation ${replicaAnnotation} of the volume ${about} is missing or unreadable`,
      risk: "no container can start on the volume; its data is unchanged",
      remedyCommand: wherryCommand(["get", "pv", volume.metadata.name, "-o", "yaml"]),
      hint: "if a later release wrote it, upgrade Wherry; otherwise undo the edit",
    };
  const { state, holder, standby, reason, armed } = record;
  if (input.servers?.hasQuorum === false) {
    if (!armed) return undefined;
    return {
      id: "VolumeFrozen",
      summary: `the containers that use the volume ${about} are frozen, because the cluster has no quorum`,
      risk: "a volume with automatic failover stops without quorum, so that it never has two writers",
      remedyCommand: wherryCommand(["member", "list"]),
      hint: "start the unreachable members; the containers then continue",
    };
  }
  if (state === "Conflict")
    return {
      id: "VolumeConflict",
      summary: `the copies of the volume ${about} disagree with the cluster's record${reasonSuffix(reason)}`,
      risk: "no container starts on the volume until you choose a copy; nothing is overwritten",
      remedyCommand: copiesCommand,
      hint: `compare the copies, then choose one with "${wherryCommand(["volume", "promote", claim, "--to", "NODE"], namespace)}"`,
    };
  if (state === "Fencing")
    return {
      id: "VolumeFrozen",
      summary: `the volume ${about} is failing over from ${holder} to ${record.requested?.node ?? standby}`,
      risk: `its containers on ${holder} are frozen, and start on the other server after about 30 s`,
      remedyCommand: wherryCommand(["get", "nodes"]),
      hint: "if it takes longer, check that the other server is ready",
    };
  if (state === "Behind" && record.dataLostInEpoch === record.epoch)
    return {
      id: "VolumeOnLostNode",
      summary: `the server ${holder} does not have the data of the volume ${about}: its disk was lost, or a new server has its name`,
      risk: "no container starts on the volume until it has another holder",
      remedyCommand: wherryCommand(["volume", "promote", claim], namespace),
      hint: `continue from the copy on ${standby}, which may lack the last writes`,
    };
  if (
    state === "Protected" &&
    dockerDownForMs(holder, input) >= transitionGraceMs &&
    podsUsing(input.pods ?? [], { namespace, name: claim }).some(isOutOfService)
  )
    return {
      id: "VolumeOnLostNode",
      summary: `the replicated volume ${about} is held by the server ${holder}, whose Docker is down`,
      risk: `no container starts on the volume until Docker runs on ${holder} or the volume has moved`,
      remedyCommand: wherryCommand(["volume", "move", claim, "--to", standby ?? "NODE"], namespace),
      hint: `if you cannot start Docker on ${holder}, move the volume; no write is lost`,
    };
  if (state !== "Promoting" || (reason === undefined && stateAgeMs(record, input) < transitionGraceMs))
    return undefined;
  return {
    id: "VolumePromotionStuck",
    summary: `the server ${holder} has not finished taking over the volume ${about}${reasonSuffix(reason)}`,
    risk: "no container starts on the volume until it has",
    remedyCommand: "journalctl -u wherry -n 30",
    hint: `on ${holder}; it retries automatically after you fix the cause`,
  };
}

/** Such a cluster cannot have a standby, so its owner has nothing to fix. */
export const isSingleServer = ({ servers, nodes }: Pick<ReplicaInput, "servers" | "nodes">): boolean =>
  (servers?.members ?? nodes).length === 1;

function standbyFindings(protection: VolumeProtection, record: ReplicaRecord, input: ReplicaInput): Finding[] {
  // Without quorum, the record may be out of date, so report nothing.
  if (input.servers?.hasQuorum === false) return [];
  const risks = riskFindings(protection, record, input);
  if (!isUnprotected(protection.volume)) return risks;
  const { about, namespace } = protection;
  const { holder, standby, reason } = record;
  const isLost = standby !== undefined && isNodeLost(standby, input);
  const lag = isShuttingDown(standby, input) ? "is shutting down" : "has not caught up";
  const cause = isLost
    ? `its standby ${standby} is ${refusalOf(standby, input) ?? "unreachable"}`
    : `${standby ? `its standby ${standby} ${lag}` : "it has no standby"}${reasonSuffix(reason)}`;
  const unprotected: Finding = {
    id: "AppUnprotected",
    about,
    severity: "medium",
    finding: `the volume ${about} is unprotected, because ${cause}`,
    subjects: subjectsOf(about),
    risk: `only ${holder} has the newest confirmed writes, so the app does not fail over if that server is lost`,
    command: isLost
      ? restartCommand(standby, input)
      : (risks[0]?.command ?? wherryCommand(["volume", "list"], namespace)),
    autoFixable: false,
  };
  return [unprotected, ...risks];
}

const isShuttingDown = (name: string | undefined, { nodes }: ReplicaInput) =>
  nodes.some(({ metadata }) => metadata.name === name && metadata.annotations?.[shutdownAnnotation] !== undefined);

const subjectsOf = (about: string) => ({ data: `the volume ${about}` });

function restartCommand(node: string, input: ReplicaInput): string {
  const refusal = refusalOf(node, input);
  if (refusal !== undefined) return `${jointRestartRemedy.command}   # ${node} is ${refusal}: ${jointRestartHint}`;
  return `systemctl restart wherry   # on ${node}, after you check its power and network`;
}

function riskFindings(protection: VolumeProtection, record: ReplicaRecord, input: ReplicaInput): Finding[] {
  const { about, volume, claim, namespace } = protection;
  const { state, holder, standby, reason, armed, failoverBlocked, standbyObstacle } = record;
  const subjects = subjectsOf(about);
  const makeFinding = (
    id: Finding["id"],
    severity: Severity,
    finding: string,
    risk: string,
    commandLine: string,
  ): Finding[] => [{ id, about, severity, finding, subjects, risk, command: commandLine, autoFixable: false }];
  const isPastGrace = stateAgeMs(record, input) >= transitionGraceMs;
  const onlyCopyRisk = `only ${holder} has its data`;
  if (state === "Alone" && isPastGrace)
    return makeFinding(
      "VolumeNoStandby",
      "medium",
      `the replicated volume ${about} has no standby${reasonSuffix(reason)}`,
      onlyCopyRisk,
      `${wherryCommand(["get", "nodes"])}   # another server must be ready, and have btrfs-progs installed`,
    ).map((one) => ({ ...one, subjects: { data: `the replicated volume ${about}` } }));
  const ageMs = estimateReplicationLagMs(record, input.nowMs);
  // A volume stays "Protected" until the standby's copy is older than the StorageClass's `maxLoss`. If `maxLoss` is
  // large, the state does not reveal that copying has stopped, so also check the copy's age.
  const isStalled = state === "Protected" && (ageMs ?? 0) >= transitionGraceMs;
  if (state === "Behind" || isStalled || (state === "Copying" && stateAgeMs(record, input) >= firstCopyGraceMs)) {
    const noFailoverNote = isStalled ? "" : ", and there is no automatic failover";
    return makeFinding(
      "VolumeBehind",
      "medium",
      `the standby copy of the volume ${about} on ${standby} is ${ageMs === undefined ? "incomplete" : `${humanDuration(ageMs)} old`}${reasonSuffix(reason)}`,
      ageMs === undefined ? onlyCopyRisk : `if ${holder} fails, later writes are lost${noFailoverNote}`,
      standby !== undefined && isNodeLost(standby, input)
        ? restartCommand(standby, input)
        : `${wherryCommand(["volume", "copies", claim], namespace)}   # copying resumes after you fix the cause`,
    );
  }
  // An ordinary deploy causes this.
  if (record.standbyIsFetching && (failoverBlocked ?? standbyObstacle) === standbyObstacle) return [];
  const wantsFailover = replicationParameters(volume).failoverAfterMs !== undefined;
  if (state === "Protected" && standbyObstacle !== undefined && failoverBlocked !== standbyObstacle)
    return makeFinding(
      "StandbyCannotRun",
      "medium",
      `the volume ${about} has a copy on ${standby}, but its containers would not start there: ${standbyObstacle}`,
      `its containers are down during a drain of ${holder}, and if it fails, a promotion is not enough`,
      `${wherryCommand(["volume", "list"], namespace)}   # shows Protected once that is fixed`,
    );
  const isArming = !isPastGrace || isShuttingDown(holder, input);
  if (!wantsFailover || state !== "Protected" || (failoverBlocked === undefined && (armed || isArming))) return [];
  return makeFinding(
    "FailoverNotArmed",
    "medium",
    `automatic failover of the volume ${about} is not armed${reasonSuffix(failoverBlocked)}`,
    `if ${holder} fails, its containers stay down until you promote the standby`,
    `${wherryCommand(["describe", "pv", volume.metadata.name])}${failoverBlocked === undefined ? `   # its events give the cause, such as no watchdog on ${holder}` : ""}`,
  );
}

/**
 * Reports "stranded" data. When a node stops being the holder, it moves its old files into a snapshot. The files are
 * stranded if that step fails.
 */
function strandedFindings({ about, volume, claim, namespace }: VolumeProtection, input: ReplicaInput): Finding[] {
  return (input.nodeStorage ?? []).flatMap(({ node, copies }): Finding[] => {
    const stranded = copies?.find((copy) => copy.volume === volume.metadata.name)?.stranded;
    if (stranded === undefined) return [];
    return [
      {
        id: "VolumeDataStranded",
        about,
        severity: "medium",
        finding: `the former holder ${node} cannot set aside its data of the volume ${about}: ${stranded.reason}`,
        risk: `${stranded.path} on ${node} may have files that no other server has, and ${node} cannot be the standby`,
        command: `${wherryCommand(["volume", "copies", claim], namespace)}   # copy the files that you need, then fix the cause`,
        autoFixable: false,
      },
    ];
  });
}

const reasonSuffix = (reason: string | undefined) => (reason === undefined ? "" : `: ${reason}`);
const stateAgeMs = ({ since }: ReplicaRecord, { nowMs }: ReplicaInput) => nowMs - (timeMs(since) ?? 0);

function dockerDownForMs(name: string, { nodes, nowMs }: ReplicaInput): number {
  const node = nodes.find(({ metadata }) => metadata.name === name);
  if (node === undefined || !isRuntimeDown(node)) return 0;
  return nowMs - (timeMs(node.status.conditions?.find(({ type }) => type === "Ready")?.lastTransitionTime) ?? nowMs);
}

function isNodeLost(name: string, { nodes }: ReplicaInput): boolean {
  const node = nodes.find(({ metadata }) => metadata.name === name);
  return node === undefined ? nodes.length > 0 : isUnreachable(node);
}
