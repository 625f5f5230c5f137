/** Shows a crash's log or a wrong port as soon as it appears, although the verdict may have to wait. */
import { sleep } from "../../../env/clock.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { nonHttpPorts, type PortCheck, portProblemText } from "../../../wherry_api/networking/checks.ts";
import { lastLogLines } from "../../apply/workloads/last_log_lines.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { keyOf, type ObjectRef } from "../../model/objects/manifest.ts";
import { comparePorts, isStillOpening, noBaseline } from "../../model/readiness/baseline.ts";
import { reachablePorts } from "../../model/readiness/crashes.ts";
import { readinessOf } from "../../model/readiness/judge.ts";
import { readSite } from "../../model/readiness/site.ts";
import { type LiveWorkload, readWorkloads } from "../../model/readiness/workloads.ts";
import type { Baseline } from "../../model/releases/release.ts";
import { readSettings } from "../../model/settings/saved.ts";
import { includesRef, limitText, type RolloutIssue, waitText } from "./rules.ts";

export interface EarlyReportOptions {
  /** The workloads that the deploy changes. Their pods from before it have the version that it replaces. */
  readonly changed: readonly ObjectRef[];
  readonly timeoutMs: number;
  /** Shows which ports listened before. */
  readonly baseline?: Baseline | undefined;
  /** Values to mask in log lines. */
  readonly variables?: Readonly<Record<string, string>> | undefined;
}

const intervalMs = 1000;
/** A pod's time is in seconds, and may be from another clock. */
const clockToleranceMs = 2000;

/** The logs of two crashes with one cause differ in their times and process IDs. */
const withoutNumbers = (lines: readonly string[]) => lines.join("\n").replace(/\d+/g, "");

/** Reports each service's first crash and first wrong port. It decides nothing. */
export class EarlyReport {
  /** The waits that have been explained, as `waitText` gives them. */
  readonly shown = new Set<string>();
  readonly #shownLogs = new Set<string>();
  readonly #crashed = new Set<string>();
  /** The UIDs of the pods that listen, or whose wrong port has been reported. */
  readonly #settledPods = new Set<string>();
  readonly #options: EarlyReportOptions;
  readonly #startedAtMs: number;

  constructor(startedAtMs: number, options: EarlyReportOptions) {
    this.#startedAtMs = startedAtMs;
    this.#options = options;
  }

  /** Keeps looking until `work` has ended, and passes each observation on to `onLook`. */
  async during<T>(
    context: DeployContext,
    objects: readonly ObjectRef[],
    work: Promise<T>,
    onLook?: (workloads: readonly LiveWorkload[]) => Promise<unknown>,
  ): Promise<T> {
    const { api, clock } = context;
    const done = childAbortController(context.signal ?? new AbortController().signal);
    const report: DeployContext["report"] = (event) => (done.signal.aborted ? undefined : context.report(event));
    const look = async () => {
      const workloads = await readWorkloads(api, objects, clock.now());
      await this.look({ ...context, report }, workloads);
      await onLook?.(workloads);
    };
    const keepLooking = async () => {
      // `work` meets and reports the same errors.
      for (await sleep(clock, intervalMs, done.signal); !done.signal.aborted;)
        await Promise.all([look().catch(() => undefined), sleep(clock, intervalMs, done.signal)]);
    };
    void keepLooking();
    return work.finally(() => done.abort());
  }

  async look(context: DeployContext, all: readonly LiveWorkload[]): Promise<void> {
    const isNew = ({ currentPods = [] }: LiveWorkload) =>
      currentPods.some(
        ({ metadata }) => (timeMs(metadata.creationTimestamp) ?? 0) >= this.#startedAtMs - clockToleranceMs,
      );
    for (const workload of all.filter((one) => isNew(one) || !includesRef(this.#options.changed, one.ref)))
      await this.#reportCrash(context, workload);
    const isUnsettled = ({ currentPods = [] }: LiveWorkload) =>
      currentPods.some(({ metadata, status }) => status.phase === "Running" && !this.#settledPods.has(metadata.uid));
    // A service that only starts again, as after a pause, has the port that it had.
    const changed = all.filter(({ ref }) => includesRef(this.#options.changed, ref));
    await this.#reportPorts(context, changed.filter(isNew).filter(isUnsettled));
  }

  hasShownLog(lines: readonly string[]): boolean {
    return lines.length > 0 && this.#shownLogs.has(withoutNumbers(lines));
  }

  async #reportCrash(context: DeployContext, workload: LiveWorkload): Promise<void> {
    const { ref } = workload;
    const { failure } = readinessOf(workload, context.clock.now());
    if (failure?.type !== "exited" || this.#crashed.has(keyOf(ref))) return;
    this.#crashed.add(keyOf(ref));
    await this.#show(context, ref, failure.message, async () => {
      const lines = await lastLogLines(context, ref, this.#options.variables ?? {});
      this.#shownLogs.add(withoutNumbers(lines));
      return lines.length === 0 ? "" : [". Last log lines:", ...lines].join("\n  ");
    });
  }

  async #reportPorts(context: DeployContext, workloads: readonly LiveWorkload[]): Promise<void> {
    for (const { workload, isOpen, wrong } of await readPorts(context, workloads, this.#options.baseline)) {
      if (isOpen || wrong) for (const { metadata } of workload.currentPods ?? []) this.#settledPods.add(metadata.uid);
      if (wrong)
        await this.#show(context, workload.ref, wrong.message, () => wrong.advice + limitText(this.#options.timeoutMs));
    }
  }

  async #show(context: DeployContext, object: ObjectRef, message: string, details: () => string | Promise<string>) {
    const text = waitText({ object, message });
    this.shown.add(text);
    await context.report({ type: "progress", text: text + (await details()), isEvidence: true });
  }
}

/** Returns for each workload whether a port is open, and what to do if it listens on another than the expected one. */
async function readPorts(context: DeployContext, workloads: readonly LiveWorkload[], baseline = noBaseline) {
  const { domains, ports } = await readSite(context.api, [], workloads, { skipsApps: true });
  return Promise.all(
    workloads.map(async (workload) => {
      const { ref, object } = workload;
      const pods = ports.filter((one) => one.workload === ref);
      const checks = pods.flatMap((pod) => pod.checks).filter((one) => !isStillOpening(baseline, ref, one));
      const hasDomain = domains.some((one) => one.workload === ref);
      // A port that nothing waits for may be only a guess from the image's name.
      const isAwaited = hasDomain || pods.some(({ isReady, expected }) => !isReady || expected.length > 0);
      // A site may open its SSH port first, as Gitea does.
      const otherPorts = ({ listening }: PortCheck) =>
        reachablePorts(listening).filter((port) => !(hasDomain && nonHttpPorts.includes(port)));
      const isOpen = checks.some(({ result }) => result === "open");
      const isLost = (check: PortCheck) => comparePorts(baseline, { workload: ref, checks: [check] })?.isNew === false;
      const closed = isOpen || !isAwaited ? checks.filter(isLost) : checks;
      const wrong = closed.find((check) => otherPorts(check).length > 0);
      if (wrong === undefined) return { workload, isOpen };
      const [port, other] = new Set(otherPorts(wrong));
      const name = object.metadata?.labels?.[composeProjectLabel];
      const settings = name
        ? await readSettings(context.api, { namespace: ref.namespace ?? "", name }).catch(() => undefined)
        : undefined;
      const fixes = [
        ...(isOpen ? [] : [`deploy with --port ${other ? "PORT" : port}`]),
        ...(settings?.isDockerfileApp ? [] : ["correct the port in the Compose file"]),
      ];
      const advice = name && fixes.length > 0 ? `. If that is right, ${fixes.join(", or ")}` : "";
      return { workload, isOpen, wrong: { message: portProblemText(wrong, "it") ?? "", advice } };
    }),
  );
}

/** Returns the end of a failure's message. It looks again, because more ports may have opened by now. */
export async function wrongPortAdvice(context: DeployContext, { code, object }: RolloutIssue, baseline?: Baseline) {
  if (code !== "WrongPort") return "";
  // An error here must not take the place of the deploy's own.
  const ports = await readWorkloads(context.api, [object], context.clock.now())
    .then((workloads) => readPorts(context, workloads, baseline))
    .catch(() => undefined);
  return ports?.[0]?.wrong?.advice ?? "";
}
