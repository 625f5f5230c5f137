/** The plan for `wherry setup --role relay`. It has no effects. See DESIGN.md. */
import { isPrivateIpv4 } from "../../lib/ipv4.ts";
import { isOlderRelease } from "../../lib/version.ts";
import type { RelayInfo } from "../../wherry_api/networking/relay.ts";
import { withoutCommit } from "./packages.ts";
import {
  type Plan,
  refusal,
  requireCapacity,
  requireFreePorts,
  requireSystem,
  type SetupRequest,
  type Step,
  withArticle,
} from "./plan.ts";

export interface RelayFacts {
  readonly clusterVersion: string;
  readonly info: RelayInfo;
  /** True if the recorded relay has a link, or answers on one of its ports. */
  readonly doesRecordedAnswer: boolean;
  /** True if the host trusts the key of another cluster. */
  readonly servesOtherCluster: boolean;
  /** What the servers will dial, and its IP addresses. */
  readonly address: string;
  readonly ips: readonly string[];
}

export function isRecordedRelay({ host }: SetupRequest, { relay }: RelayInfo): boolean {
  return relay !== undefined && relay.publicKey === host.relay?.identity?.publicKey;
}

export function planRelay(request: SetupRequest, facts: RelayFacts): Plan {
  const { target, host } = request;
  const { info, address, ips } = facts;
  const recorded = info.relay;
  if (recorded !== undefined && !info.isActive)
    throw refusal(
      `this cluster was restored from a backup, and the relay ${recorded.address} still belongs to the original. If this cluster replaces the original, run "wherry backup adopt" first`,
    );
  if (host.node !== undefined || host.missingDataDir !== undefined)
    throw refusal(
      `${target} is ${host.node ? withArticle(host.node.role) : "a node"}. A relay needs a host of its own, because it must hold no key or data of a cluster`,
    );
  const architecture = requireSystem(request);
  if (host.relay?.isActive !== true) requireFreePorts(request, "relay");

  const isRecorded = isRecordedRelay(request, info);
  const steps: Step[] = [];
  const version = request.offeredVersion ?? withoutCommit(facts.clusterVersion);
  // A relay may be upgraded before its cluster, so only --from takes it back.
  const isAhead = isRecorded && request.offeredVersion === undefined && isOlderRelease(version, host.version ?? "");
  if (!isAhead && withoutCommit(host.version ?? "") !== version) {
    requireCapacity(request, "relay");
    steps.push({ kind: "install", wanted: { kind: host.packageKind, architecture, version } });
  }
  const isUpToDate =
    isRecorded &&
    host.relay?.isRunning === true &&
    !facts.servesOtherCluster &&
    recorded?.version === host.relay.identity?.version &&
    recorded?.address === address &&
    recorded.ips.toSorted().join() === ips.toSorted().join();
  if (!isUpToDate || steps.length > 0) steps.push({ kind: "enrol", address });

  const notes: string[] = [];
  const replacements: string[] = [];
  if (recorded !== undefined && !isRecorded) {
    if (facts.doesRecordedAnswer)
      replacements.push(`The relay ${recorded.address} still answers, and will be replaced.`);
    else notes.push(`The relay ${recorded.address} does not answer, and will be replaced.`);
  }
  if (facts.servesOtherCluster)
    replacements.push(
      `${target} was set up with another cluster key. If another cluster still uses it, that cluster loses its relay.`,
    );
  if (!isUpToDate && ips.every(isPrivateIpv4))
    notes.push(
      `${address} is a private address, which the internet cannot reach. To give the public one, use --address.`,
    );
  return { steps, notes, replacements };
}
