/**
 * Ensures that a container's image is present, or reports why it is not. Handles pull policies, back-off after failed
 * pulls, and the related events.
 */
import type { Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { builtImagePrefix } from "../../wherry_api/deploy/built_images.ts";
import { type ExactImage, exactNameOf } from "../../wherry_api/deploy/exact_images.ts";
import type { PulledImage } from "../../wherry_api/deploy/pulled_image.ts";
import { BackOff } from "../container/back_off.ts";
import type { AnyContainer } from "../container/environment.ts";
import {
  type ContainerRuntime,
  type ObservedImage,
  type RegistryCredentials,
  RuntimeError,
} from "../container/runtime.ts";
import { isRateLimited } from "../docker/errors.ts";
import type { WaitingState } from "../pod/status.ts";
import { describeTag, findExactImage, findNamedImage } from "./exact_images.ts";
import type { ImageExchange } from "./exchange.ts";
import { digestsInRepositoryOf } from "./image_policy.ts";
import type { ImageOrigins } from "./origins.ts";
import { imageNameProblem, normalizedName } from "./reference.ts";

export type ImageEventRecorder = (type: "Normal" | "Warning", reason: string, message: string) => void;

export type ImageOutcome = (
  | { readonly image: ObservedImage }
  /**
   * The container must wait. Retry after `retryMs`; if that is absent, a retry cannot succeed until the pod changes.
   */
  | { readonly waiting: WaitingState; readonly retryMs?: number }
) & {
  /** The error, if the registry was unreachable or has limited the rate. */
  readonly outage?: string | undefined;
};

const errorRetryMs = 2000;
/** During a back-off, the image may arrive in another way, such as a restore or a push. */
const localCheckIntervalMs = 15_000;

function reportPresent(name: string, image: ObservedImage, recordEvent: ImageEventRecorder): ImageOutcome {
  recordEvent(
    "Normal",
    "Pulled",
    `Container image "${name}" already present on machine and can be accessed by the pod`,
  );
  return { image };
}

export class ImagePuller {
  readonly #runtime: ContainerRuntime;
  readonly #clock: Clock;
  readonly #exchange: ImageExchange;
  readonly #origins: ImageOrigins;
  readonly #backOff = new BackOff();
  readonly #failedAtMs = new Map<string, number>();
  readonly #lastError = new Map<string, string>();

  constructor(runtime: ContainerRuntime, clock: Clock, exchange: ImageExchange, origins: ImageOrigins) {
    this.#origins = origins;
    this.#exchange = exchange;
    this.#runtime = runtime;
    this.#clock = clock;
  }

  /**
   * Makes the container's image available according to its pull policy, or returns why the container must wait. Throws
   * only if Docker is unreachable.
   */
  async ensure(
    podUid: string,
    container: AnyContainer,
    recordEvent: ImageEventRecorder,
    signal: AbortSignal,
    /** Called only if a pull is needed. The credentials are tried in order. */
    getCredentials: (image: string) => Promise<readonly RegistryCredentials[]>,
  ): Promise<ImageOutcome> {
    const image = container.image ?? "";
    const problem = imageNameProblem(image);
    if (problem !== undefined) {
      recordEvent("Warning", "InspectFailed", `Failed to apply default image tag "${image}": ${problem}`);
      recordEvent("Warning", "Failed", "Error: InvalidImageName");
      const message = `Failed to apply default image tag "${image}": ${problem}`;
      return { waiting: { reason: "InvalidImageName", message } };
    }
    const policy = container.imagePullPolicy ?? "IfNotPresent";
    const localImage = await findNamedImage(this.#runtime, this.#origins, image);
    // Even with the policy Always, use the local image if it did not come from the registry that its name refers to.
    // For example, a locally built image is not pulled.
    if (
      localImage &&
      (policy !== "Always" || !(await this.#origins.policyWithSourceLookup(localImage, image)).followsRegistry)
    )
      return reportPresent(image, localImage, recordEvent);
    if (policy === "Never") {
      const message = `Container image "${image}" is not present with pull policy of Never`;
      recordEvent("Warning", "ErrImageNeverPull", message);
      recordEvent("Warning", "Failed", "Error: ErrImageNeverPull");
      return { waiting: { reason: "ErrImageNeverPull", message }, retryMs: 10_000 };
    }
    const backOffKey = `${podUid} ${image}`;
    const nowMs = this.#clock.monotonicMs();
    const waitMs = this.#backOff.remainingDelayMs(backOffKey, this.#failedAtMs.get(backOffKey) ?? nowMs, nowMs);
    if (waitMs > 0) {
      recordEvent("Normal", "BackOff", `Back-off pulling image "${image}"`);
      recordEvent("Warning", "Failed", "Error: ImagePullBackOff");
      const reason = this.#lastError.get(backOffKey) ?? "";
      const message = `Back-off pulling image "${image}"${reason === "" ? "" : `: ErrImagePull: ${reason}`}`;
      return { waiting: { reason: "ImagePullBackOff", message }, retryMs: Math.min(waitMs, localCheckIntervalMs) };
    }
    recordEvent("Normal", "Pulling", `Pulling image "${image}"`);
    const fetched = policy === "Always" ? undefined : await this.#fetchFromPeer(backOffKey, image, recordEvent, signal);
    return fetched ?? this.#pull(backOffKey, image, localImage, recordEvent, signal, getCredentials);
  }

  /** Like `ensure`, but for the image that the container's tag stood for when it was deployed. It moves no tag. */
  async ensureExact(exact: ExactImage, ...request: Parameters<ImagePuller["ensure"]>): Promise<ImageOutcome> {
    const [podUid, container, recordEvent, signal, getCredentials] = request;
    const { image, digest, architecture } = exact;
    const present = await findExactImage(this.#runtime, exact);
    if (present !== undefined) return reportPresent(image, present, recordEvent);
    const tagged = imageNameProblem(image) === undefined ? await this.#runtime.imageStatus(image) : undefined;
    const imagePullPolicy = container.imagePullPolicy === "Never" ? "Never" : "IfNotPresent";
    const fallback = { ...container, image: digest ?? image, imagePullPolicy };
    const outcome =
      (await this.#fetchFromPeer(`${podUid} ${fallback.image}`, image, recordEvent, signal, exactNameOf(exact))) ??
      (await this.ensure(podUid, fallback, recordEvent, signal, getCredentials));
    if (!("image" in outcome)) return outcome;
    const found = await findExactImage(this.#runtime, exact, [outcome.image.id]);
    // A node of another architecture needs other content.
    if (found === undefined && digest === undefined && outcome.image.architecture === architecture) {
      const message = `no server has the image that "${image}" was when the app was deployed. To run the current one, deploy the app again`;
      recordEvent("Warning", "Failed", message);
      return { waiting: { reason: "ErrImagePull", message }, retryMs: 10_000 };
    }
    if (found !== undefined) await this.#origins.settle(image, tagged?.id);
    return outcome;
  }

  /** Returns a function that undoes a pull's move of the tag. Call `describe` first, so that the new image stays. */
  async rememberTag(tag: string): Promise<() => Promise<void>> {
    const before = imageNameProblem(tag) === undefined ? await this.#runtime.imageStatus(tag) : undefined;
    // The containerd store may delete an image that loses its last name.
    if (before !== undefined) await this.describe(tag, before);
    return async () => {
      if (before === undefined || (await this.#runtime.imageStatus(tag))?.id === before.id) return;
      await this.#runtime.tagImage(before.id, tag);
      await this.#origins.settle(tag, before.id);
    };
  }

  /** Describes an image for a deploy, and gives it its exact name. */
  async describe(name: string, image: ObservedImage): Promise<PulledImage> {
    const described = await describeTag(this.#origins, name, image);
    if (described.exact && !name.startsWith(builtImagePrefix)) await findExactImage(this.#runtime, described.exact);
    return described;
  }

  /**
   * Returns the image's reference as REPOSITORY@DIGEST, or undefined if the image did not come from a registry. Pass
   * the image name from the container's spec, and the image that `ensure` returned for it.
   */
  async digestOf(name: string, image: ObservedImage): Promise<string | undefined> {
    return (await this.#origins.policy(image, name)).digest;
  }

  /** Fetches the image from another node. Returns undefined if no node serves it. */
  async #fetchFromPeer(
    backOffKey: string,
    image: string,
    recordEvent: ImageEventRecorder,
    signal: AbortSignal,
    nameOnPeers = image,
  ): Promise<ImageOutcome | undefined> {
    const startedMs = this.#clock.monotonicMs();
    const reportFailure = (reason: string) =>
      recordEvent(
        "Warning",
        "NotFromNodes",
        `Pulling image "${image}" from the registry instead of another node: ${reason}`,
      );
    const fetched = await this.#exchange.fetch(nameOnPeers, signal, reportFailure);
    if (fetched === undefined) return undefined;
    return this.#reportPulled(
      backOffKey,
      `"${image}" from the node ${fetched.node}`,
      fetched.image,
      startedMs,
      recordEvent,
    );
  }

  #reportPulled(
    backOffKey: string,
    description: string,
    image: ObservedImage,
    startedMs: number,
    recordEvent: ImageEventRecorder,
  ): ImageOutcome {
    const duration = `${Math.round(this.#clock.monotonicMs() - startedMs) / 1000}s`;
    const size = `Image size: ${image.sizeBytes} bytes.`;
    recordEvent(
      "Normal",
      "Pulled",
      `Successfully pulled image ${description} in ${duration} (${duration} including waiting). ${size}`,
    );
    this.#backOff.forget(backOffKey);
    return { image };
  }

  async #pull(
    backOffKey: string,
    image: string,
    localImage: ObservedImage | undefined,
    recordEvent: ImageEventRecorder,
    signal: AbortSignal,
    getCredentials: (image: string) => Promise<readonly RegistryCredentials[]>,
  ): Promise<ImageOutcome> {
    const startedMs = this.#clock.monotonicMs();
    try {
      const credentials = await getCredentials(image);
      const imagesBeforePull = await this.#runtime.listImages();
      await this.#pullWithCredentials(image, signal, credentials);
      const pulledImage = await this.#runtime.imageStatus(image);
      if (pulledImage === undefined)
        throw new RuntimeError("ImageNotFound", `the image "${image}" was removed right after it was pulled`);
      const digests = digestsInRepositoryOf(image, pulledImage);
      // Pick the digest that this pull added. There may be several to choose from, because Docker's classic
      // (non-containerd) image store also lists the digests of earlier pulls of the same image.
      const isNew = (digest: string) =>
        localImage?.id !== pulledImage.id || !digestsInRepositoryOf(image, localImage).includes(digest);
      const digest = image.includes("@") ? normalizedName(image) : digests.find(isNew);
      const isNewToNode = !imagesBeforePull.some(({ id }) => id === pulledImage.id);
      // Ignore a failure to record the pull, so that a full disk does not fail the pull. An unrecorded image is simply
      // never garbage-collected.
      await this.#origins
        .recordPull(image, pulledImage, { isPublic: credentials.length === 0, digest, isNewToNode })
        .catch(() => {});
      if (pulledImage.id !== localImage?.id) await this.#origins.settle(image, pulledImage.id);
      return this.#reportPulled(backOffKey, `"${image}"`, pulledImage, startedMs, recordEvent);
    } catch (error) {
      const code = error instanceof RuntimeError ? error.code : "Unknown";
      if (code === "Unavailable") throw error;
      const reason =
        error instanceof RuntimeError
          ? `Error response from daemon: ${error.message.replace(/^Cannot pull the image "[^"]*": /, "")}`
          : describeError(error);
      recordEvent("Warning", "Failed", `Failed to pull image "${image}": ${reason}`);
      const outage = code === "RegistryUnavailable" ? reason : undefined;
      if (localImage && outage !== undefined) {
        recordEvent(
          "Normal",
          "Pulled",
          `The registry is unreachable, so the container image "${image}" already present on machine is used`,
        );
        return { image: localImage, outage };
      }
      recordEvent("Warning", "Failed", "Error: ErrImagePull");
      const nowMs = this.#clock.monotonicMs();
      this.#backOff.recordRetry(backOffKey, this.#failedAtMs.get(backOffKey) ?? nowMs, nowMs);
      this.#failedAtMs.set(backOffKey, nowMs);
      this.#lastError.set(backOffKey, reason);
      return { waiting: { reason: "ErrImagePull", message: reason }, retryMs: errorRetryMs, outage };
    }
  }

  /** Tries each set of credentials until one works, or pulls anonymously if there are none. Throws the last error. */
  async #pullWithCredentials(
    image: string,
    signal: AbortSignal,
    credentials: readonly RegistryCredentials[],
  ): Promise<void> {
    const candidates = credentials.length === 0 ? [undefined] : credentials;
    for (const [at, candidate] of candidates.entries()) {
      try {
        return await this.#runtime.pullImage(image, signal, candidate);
      } catch (error) {
        const code = error instanceof RuntimeError ? error.code : "Unknown";
        // A rate limit does not count as an outage. It applies to one account, so other credentials may succeed.
        const isRegistryDown = code === "RegistryUnavailable" && !isRateLimited(describeError(error));
        if (at + 1 === candidates.length || code === "Unavailable" || isRegistryDown) throw error;
      }
    }
  }

  /** Drops the back-off state of a deleted pod. */
  forget(podUid: string): void {
    for (const backOffKey of [...this.#failedAtMs.keys()]) {
      if (!backOffKey.startsWith(`${podUid} `)) continue;
      this.#backOff.forget(backOffKey);
      this.#failedAtMs.delete(backOffKey);
      this.#lastError.delete(backOffKey);
    }
  }
}
