/** Has each group's standby fetch the workloads' images, and remembers its answer. Runs on the leader. */

import type { Workload } from "../../../cluster/inventory/workloads.ts";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import type { Clock } from "../../../env/clock.ts";
import { type FetchImagesRequest, fetchImagesOn, imagesOf } from "../groups/images.ts";

export interface ImageProblem {
  readonly text: string;
  readonly isRecentFetch?: boolean | undefined;
}

interface Answer {
  readonly standby: string;
  readonly question: string;
  readonly problem: ImageProblem | undefined;
  readonly expiresAtMs: number;
}

type Holder = Pick<FetchImagesRequest, "from" | "isFromDown">;

const waitMs = 1000;
const fetchingPollMs = 2000;
const settledPollMs = 25_000;

export class StandbyImages {
  readonly #nodeRpc: NodeRpcClient;
  readonly #clock: Clock;
  /** By the name of the group's first volume. */
  readonly #answers = new Map<string, Answer>();

  constructor(nodeRpc: NodeRpcClient, clock: Clock) {
    this.#nodeRpc = nodeRpc;
    this.#clock = clock;
  }

  problemOf(volume: string, standby: string | undefined): ImageProblem | undefined {
    const answer = this.#answers.get(volume);
    return answer?.standby === standby ? answer?.problem : undefined;
  }

  /** Asks the standby unless the last answer is current. Returns how long it remains so, or 0 after asking. */
  async refresh(volume: string, standby: string, holder: Holder, workloads: readonly Workload[]) {
    const images = imagesOf(workloads);
    // A pod that runs another image under the same name shows that a tag has moved.
    const imageIds = workloads.flatMap(({ pod }) => pod?.status.containerStatuses?.map(({ imageID }) => imageID) ?? []);
    const question = JSON.stringify([standby, holder, images, imageIds]);
    const last = this.#answers.get(volume);
    const leftMs = last?.question === question ? last.expiresAtMs - this.#clock.monotonicMs() : 0;
    if (leftMs > 0) return leftMs;
    const result = await fetchImagesOn(this.#nodeRpc, standby, { images, ...holder, waitMs }).catch(() => undefined);
    const problem =
      result?.problem === undefined ? undefined : { text: result.problem, isRecentFetch: result.isRecentFetch };
    const isSettled = result?.isFetching === false;
    this.#answers.set(volume, {
      standby,
      question,
      problem: problem ?? (isSettled ? undefined : this.problemOf(volume, standby)),
      expiresAtMs: this.#clock.monotonicMs() + (isSettled ? settledPollMs : fetchingPollMs),
    });
    return 0;
  }

  forget(volume: string): void {
    this.#answers.delete(volume);
  }
}
