import { Command, Option } from "@commander-js/extra-typings";
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { readList } from "../../../client/rest/object.ts";
import { flushBeforeMove } from "../../../data/volumes/wal/before_move.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { parseLabelSelector } from "../../../kinds/meta/label_selector.ts";
import { isNamespaceTerminating, isNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { formatGoDuration } from "../../../kinds/meta/timestamp.ts";
import type { Cli } from "../../cli.ts";
import { waitForDeletion } from "../../client/wait_for_object.ts";
import { ExitError, formatError, UsageError } from "../../errors.ts";
import { dryRunOption, parseDurationMs, parseInteger, selectorOption } from "../../flags.ts";
import { nodeTargets, setCordoned } from "../../nodes/cordon.ts";
import { type DrainPlan, drainPlan } from "../../nodes/drain_plan.ts";
import { holdForEviction } from "../../nodes/hold_requests.ts";
import { selectObjects } from "../../objects/selection.ts";
import { prepareVolumeMoves } from "../../volumes/drain_preparation.ts";
import { waitForVolumeMoves } from "../../volumes/drained_volumes.ts";
import { connectVolumeCluster } from "../../volumes/volume_cluster.ts";

/** The delay before retrying an eviction that a PodDisruptionBudget has blocked. */
const retryMs = 5000;

export function define(cli: Cli) {
  return new Command()
    .description("Mark nodes as unschedulable and evict their pods")
    .argument("[node...]", "Node names")
    .option("--force", "Also delete pods that have no controller to re-create them")
    .option("--ignore-daemonsets", "Leave DaemonSet pods running")
    .option("--delete-emptydir-data", "Also evict pods with emptyDir volumes; the data in those volumes is lost")
    .option(
      "--allow-downtime",
      "Also evict pods whose replicated volumes cannot move; they stay down until you uncordon",
    )
    .option("--disable-eviction", "Delete pods instead of evicting them, bypassing PodDisruptionBudgets")
    .addOption(
      new Option("--grace-period <seconds>", "Time that containers get to shut down")
        .argParser(parseInteger)
        .default(-1, "the pod's own grace period"),
    )
    .addOption(
      new Option("--timeout <duration>", "How long to keep trying").argParser(parseDurationMs).default(0, "no limit"),
    )
    .option("--pod-selector <query>", "Evict only pods with these labels")
    .addOption(selectorOption)
    .addOption(dryRunOption)
    .addHelpText("after", "\nExample:\n  wherry drain boat --ignore-daemonsets --delete-emptydir-data")
    .action(async (names, flags) => {
      const targets = nodeTargets(names, flags, "drain");
      try {
        parseLabelSelector(flags.podSelector ?? "");
      } catch (error) {
        throw new UsageError(`--pod-selector must be a valid label selector: ${describeError(error)}`);
      }
      await setCordoned(cli, targets, "drain", flags);
      const { api } = await cli.session();
      const { clock } = cli.env;
      const deadlineMs = flags.timeout > 0 ? clock.monotonicMs() + flags.timeout : Number.POSITIVE_INFINITY;
      const options: EvictionOptions = {
        usesEvictionApi: flags.disableEviction !== true,
        deleteOptions: flags.gracePeriod >= 0 ? { gracePeriodSeconds: flags.gracePeriod } : {},
        remainingMs: () => Math.max(0, deadlineMs - clock.monotonicMs()),
        timeoutText: formatGoDuration(flags.timeout),
      };
      const dryRunSuffix = { none: "", client: " (dry run)", server: " (server dry run)" }[flags.dryRun ?? "none"];
      const pendingNodes: string[] = [];
      const allErrors: string[] = [];
      for (const { name } of await selectObjects(cli, targets, "drain", flags)) {
        const pods = await readList(api, podKind, undefined, {
          fieldSelector: `spec.nodeName=${name}`,
          labelSelector: flags.podSelector,
        });
        const plan = drainPlan(pods, {
          force: flags.force === true,
          ignoreDaemonSets: flags.ignoreDaemonsets === true,
          deleteEmptyDirData: flags.deleteEmptydirData === true,
        });
        // An evicted pod can restart elsewhere only if its replicated volumes move with it. So first make sure that
        // another node has an up-to-date copy of each volume. `stayingVolumes` lists the volumes that can stay on this
        // node.
        const shouldCheckVolumes =
          flags.dryRun !== "client" && plan.errors.length === 0 && flags.allowDowntime !== true;
        const { errors, stayingVolumes } = shouldCheckVolumes
          ? await prepareVolumeMoves(cli, name, plan.toEvict, {
              remainingMs: options.remainingMs,
              isDryRun: dryRunSuffix !== "",
            })
          : { errors: plan.errors, stayingVolumes: [] };
        if (errors.length === 0 && dryRunSuffix === "") {
          await flushBeforeMove(await connectVolumeCluster(cli), plan.toEvict);
          await holdForEviction(api, clock, plan.toEvict);
        }
        let nodeErrors = await drainNode(cli, name, { ...plan, errors }, options, dryRunSuffix);
        if (nodeErrors.length === 0 && dryRunSuffix === "") {
          const volumeErrors = await waitForVolumeMoves(cli, name, stayingVolumes, options.remainingMs);
          if (flags.allowDowntime !== true) nodeErrors = volumeErrors;
          else for (const reason of volumeErrors) await cli.warn(`Warning: ${reason}`);
        }
        if (nodeErrors.length === 0) await cli.print(`node/${name} drained${dryRunSuffix}`);
        else pendingNodes.push(name);
        allErrors.push(...nodeErrors);
      }
      if (pendingNodes.length === 0) return;
      const nodes = pendingNodes.map((name) => ` ${name}`);
      await cli.warn(["There are pending nodes to be drained:", ...nodes, ...allErrors].join("\n"));
      throw new ExitError(1);
    });
}

interface EvictionOptions {
  /** True to use the Eviction API, and false to delete the pods directly. */
  readonly usesEvictionApi: boolean;
  readonly deleteOptions: { readonly gracePeriodSeconds?: number };
  readonly remainingMs: () => number;
  /** The timeout as text for error messages, such as "1m30s". */
  readonly timeoutText: string;
}

/** Evicts the node's pods. Prints and returns the errors; an empty list means that the node is drained. */
async function drainNode(
  cli: Cli,
  node: string,
  { toEvict, errors, warnings }: DrainPlan,
  options: EvictionOptions,
  dryRunSuffix: string,
): Promise<readonly string[]> {
  const joinReasons = (reasons: readonly string[]) => (reasons.length === 1 ? reasons[0] : `[${reasons.join(", ")}]`);
  const fail = async (reasons: readonly string[]) => {
    const cause = `due to error: ${joinReasons(reasons)}, continuing command...`;
    await cli.warn(`error: unable to drain ${nodeKind.singular} "${node}" ${cause}`);
    return reasons;
  };
  if (errors.length > 0) return fail(errors);
  if (warnings.length > 0) await cli.warn(`Warning: ${warnings.join("; ")}`);
  const failures: string[] = [];
  const pendingPods: string[] = [];
  await Promise.all(
    toEvict.map(async (pod) => {
      const { name, namespace } = pod.metadata;
      const printAttempt = async () => {
        if (options.usesEvictionApi || dryRunSuffix !== "")
          await cli.print(
            `${options.usesEvictionApi ? "evicting" : "deleting"} pod ${namespace}/${name}${dryRunSuffix}`,
          );
      };
      if (dryRunSuffix !== "") return printAttempt();
      try {
        await removePod(cli, pod, options, printAttempt);
        await cli.print(`pod/${name} ${options.usesEvictionApi ? "evicted" : "deleted"}`);
      } catch (error) {
        pendingPods.push(`pod/${name}`);
        failures.push(
          error instanceof TerminationTimeout ? error.message : failureMessage(pod, options, formatError(error)),
        );
      }
    }),
  );
  if (failures.length === 0) return failures;
  const messageLines = [
    `There are pending pods in node "${node}" when an error occurred: ${joinReasons(failures)}`,
    ...pendingPods,
  ];
  await cli.warn(messageLines.join("\n"));
  return fail(failures);
}

function failureMessage({ metadata }: Observed<Pod>, { usesEvictionApi }: EvictionOptions, cause: string): string {
  const context = `error when ${usesEvictionApi ? "evicting" : "deleting"} pods/"${metadata.name}" -n "${metadata.namespace}"`;
  return `${context}: ${cause.replace(/^error: /, "")}`;
}

/** The eviction or deletion was accepted, but the pod did not terminate before the timeout. */
class TerminationTimeout extends Error {}

/** Evicts or deletes the pod, retrying while that is blocked, then waits until the pod is gone. */
async function removePod(
  cli: Cli,
  pod: Observed<Pod>,
  options: EvictionOptions,
  printAttempt: () => Promise<void>,
): Promise<void> {
  const { usesEvictionApi, deleteOptions, remainingMs, timeoutText } = options;
  const { api } = await cli.session();
  const { name, namespace, uid } = pod.metadata;
  const path = resourcePath(podKind, namespace, name);
  // The UID precondition prevents removing a new pod that has the same name.
  const body = { ...deleteOptions, preconditions: { uid } };
  for (;;) {
    await printAttempt();
    try {
      if (usesEvictionApi)
        await api.json({
          method: "POST",
          path: `${path}/eviction`,
          body: { apiVersion: "policy/v1", kind: "Eviction", metadata: { name, namespace }, deleteOptions: body },
        });
      else await api.json({ method: "DELETE", path, body });
      break;
    } catch (error) {
      if (isNotFound(error)) return;
      const blocked = error instanceof StatusError && error.code === 429;
      if (!blocked && !isNamespaceTerminating(error)) throw error;
      if (blocked)
        await cli.warn(
          `error when evicting pods/"${name}" -n "${namespace}" (will retry after ${retryMs / 1000}s): ${error.message}`,
        );
      await sleep(cli.env.clock, Math.min(retryMs, remainingMs()));
      if (remainingMs() === 0) throw new Error(`global timeout reached: ${timeoutText}`);
    }
  }
  try {
    await waitForDeletion(cli, { kind: podKind, namespace, name }, uid, remainingMs());
  } catch (error) {
    if (remainingMs() > 0) throw error;
    const context = `error when waiting for pod "${name}" in namespace "${namespace}" to terminate`;
    throw new TerminationTimeout(`${context}: global timeout reached: ${timeoutText}`, { cause: error });
  }
}
