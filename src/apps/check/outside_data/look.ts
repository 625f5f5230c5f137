/** Asks what an app's containers have changed, and waits for the answer, because a decision depends on it. */
import { withinTime } from "../../../env/clock.ts";
import type { AppRef } from "../../../health/diagnosis/command_text.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { type AppData, FilesSummary, filesRequest } from "../../../wherry_api/storage/app_files_api.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { isKind } from "../../model/objects/workloads.ts";
import type { ClusterSnapshot } from "../../plan/facts/plan.ts";

/** The first is short, because a dead node takes twice the wait. */
const waitsMs = { first: 250, later: 2000 };
/** A scan takes at most a minute. */
const maxLookMs = 70_000;
const answerTimeoutMs = 10_000;

export interface Look {
  readonly app: AppData;
  readonly retentionMs: number;
}

/** Undefined if the app has changed no files, or if the server does not say. */
export async function lookAtFiles(
  { api, clock, signal }: Pick<DeployContext, "api" | "clock" | "signal">,
  { namespace, name }: AppRef,
  { objects }: Pick<ClusterSnapshot, "objects">,
): Promise<Look | undefined> {
  const readyPods = objects.filter(
    (one) =>
      isKind(one, "Pod") &&
      listAt(one.object, "status", "conditions").some(
        (condition) => fieldOf(condition, "type") === "Ready" && fieldOf(condition, "status") === "True",
      ),
  );
  const busyNodes = readyPods.map(({ object }) => fieldOf(object, "spec", "nodeName"));
  const startMs = clock.monotonicMs();
  for (let isFirst = true; ; isFirst = false) {
    // A scan that has begun since the first question is new enough.
    const maxAgeMs = isFirst ? 0 : Math.ceil(clock.monotonicMs() - startMs);
    const parameters = { maxAgeMs, waitMs: isFirst ? waitsMs.first : waitsMs.later, forChange: true };
    const asked = api.json(filesRequest("summary", { namespace, app: name }, parameters)).catch(() => undefined);
    const summary = FilesSummary.safeParse(await withinTime(clock, answerTimeoutMs, asked)).data;
    signal?.throwIfAborted();
    if (summary === undefined) return undefined;
    const [app] = summary.apps;
    const isSlow = summary.silentNodes.some((one) => busyNodes.includes(one.node));
    const isOpen = app?.isLooking ? clock.monotonicMs() - startMs < maxLookMs : isFirst && isSlow;
    if (!isOpen) return app && { app, retentionMs: summary.retentionMs };
  }
}
