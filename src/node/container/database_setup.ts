/**
 * Watches a database that starts on an empty data directory, until it listens on TCP. If it exits before that, its next
 * run skips the setup and looks healthy. See "A database's setup" in apps/judge/trial/DESIGN.md.
 */
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import { listeningSockets } from "../../lib/socket_table.ts";
import {
  type DatabaseSetup,
  databaseSetupOf,
  isMarkedUnfinished,
  unfinishedSetupAnnotation,
} from "../../wherry_api/deploy/database_setup.ts";
import { describeService } from "../../wherry_api/deploy/service_description.ts";
import { isWithin } from "../../wherry_api/storage/host_paths.ts";
import { composeServiceOf } from "../../wherry_api/storage/image_volumes.ts";
import { listRecordedVolumes } from "../image_volumes/records.ts";
import { runningSandbox } from "../pod/actions.ts";
import type { PodContext } from "../pod/worker_context.ts";
import type { AnyContainer } from "./environment.ts";
import type { ContainerConfig, ObservedImage } from "./runtime.ts";

interface Data {
  readonly path: string;
  /** The data directory on the host. */
  readonly directory: string;
  readonly claim: string | undefined;
}

interface Watch extends Data {
  readonly containerId: string;
  /** The recent times at which the pod did not listen. */
  silentAtMs: number[];
}

const pollMs = 500;
const retryMs = 2000;
/** After a longer time without a look, the server may have listened unseen. */
const maxBlindMs = 5000;
/** A server that has only a Unix socket never listens. */
const maxSetupMs = 3_600_000;

/** Returns the data directory in the container, if it runs a server that sets one up. */
export function dataDirectoryOf(
  pod: Observed<Pod>,
  container: AnyContainer,
  image: ObservedImage,
  config: ContainerConfig,
) {
  const { engine, isServer, major = 0 } = describeService(pod, container, { postgresImage: image.postgres });
  // The sockets of such pods are not in their own table.
  if (!isServer || !composeServiceOf(pod) || pod.spec.hostNetwork || pod.spec.runtimeClassName) return undefined;
  if (engine !== "postgres") return engine === "mariadb" || engine === "mysql" ? "/var/lib/mysql" : undefined;
  const own = config.env.findLast(({ name }) => name === "PGDATA")?.value;
  if (own) return own.includes("..") ? undefined : own;
  return major < 18 ? "/var/lib/postgresql/data" : `/var/lib/postgresql/${major}/docker`;
}

export class DatabaseSetupWatch {
  readonly #podContext: PodContext;
  readonly #onChange: () => void;
  #watch: Watch | undefined;
  #data: Data | undefined;
  #status: DatabaseSetup | undefined;

  constructor(podContext: PodContext, onChange: () => void) {
    this.#podContext = podContext;
    this.#onChange = onChange;
    // An earlier process has not seen how a running setup went on.
    const stored = databaseSetupOf(podContext.pod);
    this.#status = stored?.state === "Unfinished" ? stored : undefined;
  }

  get status(): DatabaseSetup | undefined {
    return this.#status;
  }

  /** Call this just before the container starts. It never throws. */
  async begin(container: AnyContainer, containerId: string, directory: string, config: ContainerConfig): Promise<void> {
    await this.settle();
    const isFirstRun = this.#data === undefined;
    this.#data ??= await this.#locate(container, directory, config).catch(() => undefined);
    const data = this.#data;
    const isEmpty = data && (await this.#isEmpty(data));
    if (data === undefined) return;
    if (isEmpty) {
      this.#watch = { ...data, containerId, silentAtMs: [] };
      this.#status = { state: "Running", path: data.path };
      void this.#poll(this.#watch);
      void this.#mark(data, false);
    } else if (isFirstRun)
      // The mark outlives the pod that made it.
      void this.#readClaim(data).then(
        (claim) => isMarkedUnfinished(claim) && this.#end({ state: "Unfinished", path: data.path }),
        () => undefined,
      );
  }

  /** Judges the watched container if it has exited. */
  async settle(): Promise<void> {
    const watch = this.#watch;
    const run = watch && this.#podContext.observation().containers.find(({ id }) => id === watch.containerId);
    if (watch === undefined || run?.state !== "exited") return;
    const { finishedAtMs = Number.NaN, exitCode, lost } = run;
    const wasSeen = watch.silentAtMs.some((ms) => ms <= finishedAtMs && finishedAtMs - ms <= maxBlindMs);
    const wasStoppedCleanly = exitCode === 0 && this.#podContext.terminationSignal.aborted;
    const isUnfinished = wasSeen && !lost && !wasStoppedCleanly && (await this.#isEmpty(watch)) === false;
    this.#end(isUnfinished ? { state: "Unfinished", path: watch.path } : undefined);
    if (isUnfinished) void this.#mark(watch, true);
  }

  stop(): void {
    this.#watch = undefined;
  }

  #end(status: DatabaseSetup | undefined): void {
    [this.#watch, this.#status] = [undefined, status];
    this.#onChange();
  }

  async #poll(watch: Watch): Promise<void> {
    const { clock, kernelFiles } = this.#podContext.context;
    for (const untilMs = clock.monotonicMs() + maxSetupMs; this.#watch === watch; await sleep(clock, pollMs)) {
      const pid = runningSandbox(this.#podContext.observation())?.pid;
      const [ipv4, ipv6 = ""] = ["tcp", "tcp6"].map((name) => kernelFiles.read(`/proc/${pid}/net/${name}`));
      const mayListen = ipv4 === undefined || listeningSockets(`${ipv4}\n${ipv6}`).length > 0;
      if (clock.monotonicMs() >= untilMs || (pid !== undefined && mayListen)) this.#end(undefined);
      else if (pid !== undefined) watch.silentAtMs = [...watch.silentAtMs.slice(-120), clock.now()];
    }
  }

  async #locate(
    { volumeMounts }: AnyContainer,
    directory: string,
    { mounts }: ContainerConfig,
  ): Promise<Data | undefined> {
    const { pod, context } = this.#podContext;
    const service = pod && composeServiceOf(pod);
    if (pod === undefined || service === undefined) return undefined;
    const declared = mounts.map(({ containerPath: path, hostPath, tmpfs }) => {
      const name = volumeMounts?.find(({ mountPath }) => mountPath === path)?.name;
      const volume = pod.spec.volumes?.find((one) => one.name === name);
      return { path, hostPath: tmpfs ? undefined : hostPath, claim: volume?.persistentVolumeClaim?.claimName };
    });
    const contains = ({ path }: { readonly path: string }) => isWithin(directory, path.replace(/\/+$/, ""));
    const ofImage = declared.some(contains)
      ? []
      : await listRecordedVolumes(context.volumeClient, service, `${pod.spec.nodeName}`);
    const undeclared = ofImage.flatMap(({ path, lastPodUid, volume: { spec } }) =>
      lastPodUid === pod.metadata.uid ? { path, hostPath: spec.local?.path, claim: spec.claimRef?.name } : [],
    );
    const [mount] = [...declared, ...undeclared].filter(contains).sort((a, b) => b.path.length - a.path.length);
    const path = mount?.path.replace(/\/+$/, "") ?? "";
    return mount?.hostPath
      ? { path, directory: mount.hostPath + directory.slice(path.length), claim: mount.claim }
      : undefined;
  }

  #isEmpty({ directory }: Data): Promise<boolean | undefined> {
    return this.#podContext.context.files.list(directory).then(
      (names) => names.every((name) => name === "lost+found"),
      () => undefined,
    );
  }

  async #readClaim({ claim: name }: Data) {
    const { context, identity } = this.#podContext;
    return name
      ? context.volumeClient.get(persistentVolumeClaimKind, { namespace: identity.namespace, name })
      : undefined;
  }

  async #mark(data: Data, isUnfinished: boolean, attempts = 10): Promise<void> {
    const { context, log } = this.#podContext;
    try {
      const claim = await this.#readClaim(data);
      if (claim === undefined || isMarkedUnfinished(claim) === isUnfinished) return;
      const copy = mutableCopy(claim);
      const { [unfinishedSetupAnnotation]: _, ...others } = copy.metadata.annotations ?? {};
      copy.metadata.annotations = isUnfinished
        ? { ...others, [unfinishedSetupAnnotation]: claim.metadata.uid }
        : others;
      await context.volumeClient.update(persistentVolumeClaimKind, copy);
    } catch (error) {
      if (!isUnfinished || attempts === 1)
        return log.warn("cannot record whether a database was set up", { error: describeError(error) });
      await sleep(context.clock, retryMs);
      await this.#mark(data, isUnfinished, attempts - 1);
    }
  }
}
