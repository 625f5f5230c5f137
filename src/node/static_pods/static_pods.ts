/**
 * Runs static pods, which are defined by manifest files in a directory, and run on this node whether or not the API is
 * reachable. The directory is polled every two seconds.
 *
 * Guarantees:
 * - A changed file takes effect only when two polls read the same content, so a half-written file does not start or
 *   terminate a pod. The first poll after startup is exempt.
 * - An unreadable directory changes nothing. A missing directory is treated as empty.
 * - If a file changes, the old pod is terminated with its grace period before the new one starts. Two pods with the
 *   same name never run at the same time.
 */
import type { Client } from "../../client/client.ts";
import type { EventRecorder } from "../../client/events.ts";
import { type Clock, rfc3339, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { decodeFile } from "../../lib/user_files/decode.ts";
import type { PodFiles } from "../host.ts";
import type { PodStatusReporter } from "../pod/status_writer.ts";
import { readManifest } from "./manifest.ts";
import { deleteMirror, MirrorPod, staticPodUidOf } from "./mirror_pod.ts";

export interface StaticPodsOptions {
  readonly client: Client;
  readonly events: EventRecorder;
  readonly files: PodFiles;
  readonly clock: Clock;
  readonly log: Log;
  readonly nodeName: string;
  /** The manifest directory. If it is undefined, no static pods run, and leftover mirror pods are deleted. */
  readonly directory: string | undefined;
  /**
   * Starts a pod's worker. `done` resolves to true when the pod is cleaned up, or to false if the kubelet stops first.
   */
  startWorker(
    pod: Observed<Pod>,
    reporter: PodStatusReporter,
  ): { readonly done: Promise<boolean>; terminate(pod: Observed<Pod>): void };
}

interface RunningPod {
  readonly pod: Observed<Pod>;
  readonly mirror: MirrorPod;
  readonly terminate: () => void;
}

interface ManifestFile {
  readonly text: string;
  /**
   * True once `text` has been parsed. Parsing waits for two polls to read the same text, in case the file is
   * half-written.
   */
  readonly isParsed: boolean;
  /**
   * The pods from the file's last valid version. They keep running if the file becomes invalid, for example through a
   * typo.
   */
  readonly pods: readonly Observed<Pod>[];
}

const pollIntervalMs = 2000;
const maxFileBytes = 2 ** 18;

const fullName = ({ metadata }: Observed<Pod>) => `${metadata.namespace}/${metadata.name}`;

export class StaticPods {
  readonly #options: StaticPodsOptions;
  #files = new Map<string, ManifestFile>();
  #desiredPods = new Map<string, Observed<Pod>>();
  readonly #running = new Map<string, RunningPod>();
  /** This node's mirror pods, keyed by the mirror pod's UID (not the static pod's UID). */
  readonly #mirrors = new Map<string, Observed<Pod>>();
  /** Manifest errors that have yet to be reported as events. */
  readonly #unreportedErrors: string[] = [];
  #hasSynced = false;
  #directoryProblem = "";

  constructor(options: StaticPodsOptions) {
    this.#options = options;
  }

  /** True once the directory has been read. From then on, leftover static pods and mirror pods may be removed. */
  get hasSynced(): boolean {
    return this.#hasSynced;
  }

  pods(): Observed<Pod>[] {
    return [...this.#running.values()].map(({ mirror }) => mirror.pod);
  }

  /** Maps a mirror pod's UID to its static pod's UID. Other UIDs are returned unchanged. */
  toStaticPodUid(uid: string): string {
    const mirror = this.#mirrors.get(uid);
    return (mirror && staticPodUidOf(mirror)) ?? uid;
  }

  /** Records an informer update of a mirror pod. */
  mirrorUpdated(mirror: Observed<Pod>): void {
    this.#mirrors.set(mirror.metadata.uid, mirror);
    this.#updateOrDeleteMirror(mirror);
  }

  mirrorDeleted(mirror: Observed<Pod>): void {
    this.#mirrors.delete(mirror.metadata.uid);
    this.#running.get(fullName(mirror))?.mirror.mirrorDeleted(mirror);
  }

  #updateOrDeleteMirror(mirror: Observed<Pod>): void {
    if (!this.#hasSynced) return;
    const running = this.#running.get(fullName(mirror));
    if (running !== undefined) {
      running.mirror.mirrorUpdated(mirror);
      return;
    }
    deleteMirror(this.#options.client, mirror).catch((error: unknown) =>
      this.#options.log.debug("cannot delete an orphaned mirror pod", { error: describeError(error) }),
    );
  }

  /** Reads the directory once, and starts and terminates pods to match it. Does nothing if it is unreadable. */
  async poll(): Promise<void> {
    const { directory } = this.#options;
    const before = this.#files;
    try {
      this.#files = directory === undefined ? new Map() : await this.#read(directory);
      this.#directoryProblem = "";
    } catch (error) {
      const problem = describeError(error);
      if (problem !== this.#directoryProblem)
        this.#options.log.warn("cannot read the static pod directory; running pods are not affected", {
          directory,
          problem,
        });
      this.#directoryProblem = problem;
      return;
    }
    if (this.#hasSynced && sameFiles(before, this.#files)) return;
    this.#reconcile();
    this.#hasSynced = true;
    for (const mirror of this.#mirrors.values()) this.#updateOrDeleteMirror(mirror);
  }

  /** Runs until `signal` is aborted. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, directory } = this.#options;
    while (!signal.aborted && (directory !== undefined || !this.#hasSynced)) {
      await this.poll();
      void this.#reportErrorsAsEvents();
      await sleep(clock, pollIntervalMs, signal);
    }
  }

  async #read(directory: string): Promise<Map<string, ManifestFile>> {
    const { files, clock, nodeName } = this.#options;
    const manifests = new Map<string, ManifestFile>();
    for (const name of await files.list(directory)) {
      if (name.startsWith(".")) continue;
      const path = `${directory}/${name}`;
      if ((await files.kindOf(path)) !== "file") continue;
      const bytes = await files.readFile(path, maxFileBytes);
      if (bytes === undefined) continue;
      const text = decodeFile(bytes);
      const before = this.#files.get(path);
      const previousPods = before?.pods ?? [];
      if (before?.text === text && before.isParsed) manifests.set(path, before);
      else if (before?.text === text || !this.#hasSynced) {
        const { pods, problems } = await readManifest(text, path, nodeName, clock.now());
        for (const problem of problems) this.#reportInvalid(path, problem);
        manifests.set(path, {
          text,
          isParsed: true,
          pods: problems.length > 0 && previousPods.length > 0 ? previousPods : pods,
        });
      } else manifests.set(path, { text, isParsed: false, pods: previousPods });
    }
    return manifests;
  }

  /** Starts and terminates pods to match the current files. */
  #reconcile(): void {
    const wanted = new Map<string, Observed<Pod>>();
    const pathsByPodName = new Map<string, string>();
    for (const [path, { pods }] of this.#files)
      for (const pod of pods) {
        const name = fullName(pod);
        const otherPath = pathsByPodName.get(name);
        if (otherPath !== undefined)
          this.#reportInvalid(path, `the pod "${name}" is also defined in ${otherPath}, which takes precedence`);
        else {
          wanted.set(name, pod);
          pathsByPodName.set(name, path);
        }
      }
    this.#desiredPods = wanted;
    for (const [name, { pod, terminate }] of this.#running)
      if (wanted.get(name)?.metadata.uid !== pod.metadata.uid) terminate();
    for (const pod of wanted.values()) this.#start(pod);
  }

  #start(pod: Observed<Pod>): void {
    const name = fullName(pod);
    if (this.#running.has(name)) return;
    const { clock } = this.#options;
    const existingMirror = [...this.#mirrors.values()].find((mirror) => fullName(mirror) === name);
    const matchingMirror =
      existingMirror && staticPodUidOf(existingMirror) === pod.metadata.uid ? existingMirror : undefined;
    // After a kubelet restart, resume from the mirror pod's status so that probe results are preserved. If a node
    // shutdown terminated the pod, start from scratch instead.
    const startsFromScratch = matchingMirror === undefined || matchingMirror.status.reason === "Terminated";
    const initialPod = startsFromScratch ? pod : { ...pod, status: matchingMirror.status };
    const mirror = new MirrorPod(this.#options, initialPod, existingMirror);
    const { done, terminate } = this.#options.startWorker(initialPod, mirror);
    let isTerminating = false;
    this.#running.set(name, {
      pod,
      mirror,
      terminate: () => {
        if (isTerminating) return;
        isTerminating = true;
        const deletionTimestamp = rfc3339(clock.now());
        const deletionGracePeriodSeconds = pod.spec.terminationGracePeriodSeconds ?? 30;
        terminate({ ...mirror.pod, metadata: { ...pod.metadata, deletionTimestamp, deletionGracePeriodSeconds } });
      },
    });
    void done.then((isCleanedUp) => {
      if (!isCleanedUp) return;
      this.#running.delete(name);
      const next = this.#desiredPods.get(name);
      if (next !== undefined) this.#start(next);
    });
  }

  #reportInvalid(path: string, problem: string): void {
    this.#options.log.warn("cannot use a static pod manifest", { path, problem });
    this.#unreportedErrors.push(`Could not process manifest file ${path}: ${problem}`);
  }

  /** Reports the manifest errors as Node events, once the Node exists. */
  async #reportErrorsAsEvents(): Promise<void> {
    if (this.#unreportedErrors.length === 0) return;
    const { client, events, nodeName } = this.#options;
    const node = await client.get(nodeKind, { name: nodeName }).catch(() => undefined);
    if (node === undefined) return;
    for (const text of this.#unreportedErrors.splice(0)) events.report(node, "Warning", "InvalidStaticPod", text);
  }
}

function sameFiles(a: ReadonlyMap<string, ManifestFile>, b: ReadonlyMap<string, ManifestFile>): boolean {
  return a.size === b.size && [...a].every(([path, file]) => b.get(path) === file);
}
