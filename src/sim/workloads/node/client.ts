import { asAnyObserved } from "../../../client/object.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { type Deployment, deploymentKind } from "../../../kinds/apps/deployment.ts";
import { type ConfigMap, configMapKind } from "../../../kinds/core/config_map.ts";
import { type Service, serviceKind } from "../../../kinds/core/service.ts";
import { type Kind, type KubeObject, mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { SimulatedNode } from "../../node.ts";
import type { SeededRandom } from "../../random.ts";
import type { Trace } from "../../trace.ts";
import { throwViolation, Violation } from "../../violation.ts";
import { type Model, outcomeOfFailedWrite, type WriteId } from "./model.ts";

export const namespace = "default";
/** The annotation that stores the unique ID of the write that produced the object. */
const writeIdAnnotation = "simulation/mark";
/** A request that takes longer than this counts as stuck, whatever faults are active. */
const responseTimeoutMs = 120_000;
const names = ["a", "b", "c"] as const;

export interface WorkloadContext {
  readonly node: SimulatedNode;
  readonly model: Model;
  readonly clock: Clock;
  readonly trace: Trace;
}

/**
 * A simulated API user with its own objects. It creates, changes, scales, deletes and reads them one request at a time,
 * and checks every response against the `Model` of acknowledged writes.
 */
export class WorkloadClient {
  readonly #context: WorkloadContext;
  readonly #random: SeededRandom;
  readonly #id: string;
  #lastWriteNumber = 0;
  readonly counts = { acknowledged: 0, refused: 0, unknown: 0, reads: 0 };
  /** The resource version of each acknowledged ConfigMap write. A watch must have delivered all of them. */
  readonly configMapVersions: string[] = [];
  /** An earlier version of a ConfigMap. An update that is based on it must get a conflict. */
  #staleConfigMap: Observed<ConfigMap> | undefined;

  constructor(id: string, context: WorkloadContext, random: SeededRandom) {
    this.#id = id;
    this.#context = context;
    this.#random = random;
  }

  async run(untilMs: number): Promise<void> {
    const { clock } = this.#context;
    while (clock.monotonicMs() < untilMs) {
      await sleep(clock, this.#random.chance(0.3) ? this.#random.below(20) : this.#random.below(4000));
      const name = `${this.#id}-${this.#random.pick(names)}`;
      const work = this.#random.pick([
        () => this.#changeConfigMap(name),
        () => this.#changeConfigMap(name),
        () => this.#changeDeployment(name),
        () => this.#changeDeployment(name),
        () => this.#changeService(name),
      ]);
      await work();
    }
  }

  /** Reads each of this client's objects and checks it against the model. Call it when no request is in flight. */
  async verify(): Promise<void> {
    for (const name of names) {
      await this.#read(configMapKind, `${this.#id}-${name}`, true);
      await this.#read(deploymentKind, `${this.#id}-${name}`, true);
      await this.#read(serviceKind, `${this.#id}-${name}`, true);
    }
  }

  async #changeConfigMap(name: string): Promise<void> {
    const { client } = this.#context.node;
    const writeId = this.#nextWriteId();
    const metadata = { namespace, name, annotations: { [writeIdAnnotation]: writeId } };
    const filler = "x".repeat(this.#random.chance(0.1) ? this.#random.below(50_000) : 10);
    const current = await this.#tryRead(configMapKind, name);
    if (current === "unclear") return;
    if (current === undefined) {
      await this.#write(configMapKind, name, writeId, [], () =>
        client.create(configMapKind, { metadata, data: { mark: writeId, filler } }),
      );
    } else if (this.#random.chance(0.2)) {
      await this.#delete(configMapKind, name);
    } else if (this.#staleConfigMap?.metadata.name === name && this.#random.chance(0.3)) {
      const stale = mutableCopy(this.#staleConfigMap);
      stale.data = { mark: writeId, filler };
      stale.metadata = { ...stale.metadata, annotations: { [writeIdAnnotation]: writeId } };
      const outcome = await this.#write(configMapKind, name, writeId, [409], () => client.update(configMapKind, stale));
      if (outcome === "acknowledged") throwViolation(`configmap ${name} was overwritten with a stale resourceVersion`);
    } else {
      const copy = mutableCopy(current);
      copy.data = { mark: writeId, filler };
      copy.metadata = { ...copy.metadata, annotations: { [writeIdAnnotation]: writeId } };
      const outcome = await this.#write(configMapKind, name, writeId, [], () => client.update(configMapKind, copy));
      if (outcome === "acknowledged") this.#staleConfigMap = current;
    }
  }

  async #changeDeployment(name: string): Promise<void> {
    const { client } = this.#context.node;
    const random = this.#random;
    const writeId = this.#nextWriteId();
    const current = await this.#tryRead(deploymentKind, name);
    if (current === "unclear") return;
    if (current === undefined) {
      await this.#write(deploymentKind, name, writeId, [], () =>
        client.create(deploymentKind, this.#newDeployment(name, writeId)),
      );
      return;
    }
    if (random.chance(0.15)) {
      await this.#delete(deploymentKind, name);
      return;
    }
    const metadata = { annotations: { [writeIdAnnotation]: writeId } };
    const containers = current.spec.template.spec?.containers.map((container) => ({
      ...container,
      image: random.pick(["nginx:1", "nginx:2", "nginx:3"]),
    }));
    const body = random.chance(0.5)
      ? { metadata, spec: { replicas: random.below(5) } }
      : { metadata, spec: { template: { spec: { containers } } } };
    await this.#write(deploymentKind, name, writeId, [409], () =>
      client.patch(deploymentKind, { namespace, name }, "application/merge-patch+json", body),
    );
  }

  #newDeployment(name: string, writeId: string): Deployment {
    const random = this.#random;
    const probe = { httpGet: { path: "/", port: 80 }, periodSeconds: 1 };
    const maxSurge = random.pick([0, 1, 2, "25%", "50%"]);
    return {
      metadata: { namespace, name, annotations: { [writeIdAnnotation]: writeId } },
      spec: {
        replicas: random.below(5),
        selector: { matchLabels: { app: name } },
        strategy: {
          type: "RollingUpdate",
          rollingUpdate: { maxSurge, maxUnavailable: maxSurge === 0 ? 1 : random.pick([0, 1, "50%"]) },
        },
        template: {
          metadata: { labels: { app: name } },
          spec: {
            terminationGracePeriodSeconds: random.between(0, 10),
            ...(random.chance(0.2)
              ? { initContainers: [{ name: "first", image: "nginx:1", command: ["sim", "sleep", "300", "exit", "0"] }] }
              : {}),
            containers: [
              {
                name: "app",
                image: random.pick(["nginx:1", "nginx:2", "nginx:3"]),
                ports: [{ containerPort: 80 }],
                ...(random.chance(0.3) ? { command: ["sim", "ignore-sigterm"] } : {}),
                ...(random.chance(0.3) ? { readinessProbe: probe } : {}),
                ...(random.chance(0.2) ? { livenessProbe: probe } : {}),
              },
            ],
          },
        },
      },
    };
  }

  async #changeService(name: string): Promise<void> {
    const { client } = this.#context.node;
    const writeId = this.#nextWriteId();
    const current = await this.#tryRead(serviceKind, name);
    if (current === "unclear") return;
    if (current !== undefined) {
      if (this.#random.chance(0.3)) await this.#delete(serviceKind, name);
      return;
    }
    const service: Service = {
      metadata: { namespace, name, annotations: { [writeIdAnnotation]: writeId } },
      spec: { selector: { app: name }, ports: [{ port: 8080, targetPort: 80, protocol: "TCP" }] },
    };
    await this.#write(serviceKind, name, writeId, [], () => client.create(serviceKind, service));
  }

  #nextWriteId(): string {
    return `${this.#id}.${++this.#lastWriteNumber}`;
  }

  /** Reads the object and checks it against the model. Returns "unclear" if the read fails with a 5xx status. */
  async #tryRead<T extends KubeObject>(kind: Kind<T>, name: string): Promise<Observed<T> | undefined | "unclear"> {
    return this.#read(kind, name, false);
  }

  async #read<T extends KubeObject>(
    kind: Kind<T>,
    name: string,
    mustRespond: boolean,
  ): Promise<Observed<T> | undefined | "unclear"> {
    const { node, model } = this.#context;
    const key = `${kind.plural}/${name}`;
    this.counts.reads++;
    try {
      const object = await this.#withTimeout(`get ${key}`, node.client.get(kind, { namespace, name }));
      const { annotations, resourceVersion } = metadataOf(object);
      model.checkRead(key, annotations?.[writeIdAnnotation] ?? "unmarked", resourceVersion);
      return object;
    } catch (error) {
      if (error instanceof StatusError && error.code === 404) {
        model.checkRead(key, undefined, undefined);
        return undefined;
      }
      if (error instanceof StatusError && error.code >= 500 && !mustRespond) return "unclear";
      throw error;
    }
  }

  async #delete<T extends KubeObject>(kind: Kind<T>, name: string): Promise<void> {
    const { client } = this.#context.node;
    await this.#write(kind, name, undefined, [], async () => {
      await client.delete(kind, { namespace, name });
      return undefined;
    });
  }

  /** Runs a write and records its outcome in the model. A 4xx status that is not in `expectedCodes` is a violation. */
  async #write<T extends KubeObject>(
    kind: Kind<T>,
    name: string,
    writeId: WriteId,
    expectedCodes: readonly number[],
    work: () => Promise<Observed<T> | undefined>,
  ): Promise<"acknowledged" | "refused" | "unknown"> {
    const { model } = this.#context;
    const key = `${kind.plural}/${name}`;
    const newestKnownVersion = model.newestVersion;
    try {
      const object = await this.#withTimeout(`write ${key}`, work());
      const version = object ? metadataOf(object).resourceVersion : undefined;
      model.recordAcknowledged(key, writeId, version, newestKnownVersion);
      if (kind.kind === "ConfigMap" && version !== undefined) this.configMapVersions.push(version);
      this.counts.acknowledged++;
      return "acknowledged";
    } catch (error) {
      if (error instanceof Violation) throw error;
      if (error instanceof StatusError && error.code < 500 && !expectedCodes.includes(error.code))
        throwViolation(`write ${key} (${writeId ?? "delete"}) was rejected with ${error.code}: ${error.message}`);
      const outcome = outcomeOfFailedWrite(error);
      if (outcome === "unknown") model.recordUnknownOutcome(key, writeId);
      this.#context.trace.note(`${outcome}: write ${key} (${writeId ?? "delete"}): ${String(error)}`);
      this.counts[outcome]++;
      return outcome;
    }
  }

  async #withTimeout<T>(description: string, work: Promise<T>): Promise<T> {
    const { clock } = this.#context;
    const responded = new AbortController();
    const timeout = sleep(clock, responseTimeoutMs, responded.signal).then((): never => {
      throw new Violation("liveness", `${description} got no response within ${responseTimeoutMs} ms`);
    });
    timeout.catch(() => undefined);
    try {
      return await Promise.race([work, timeout]);
    } finally {
      responded.abort();
    }
  }
}

function metadataOf<T extends KubeObject>(object: Observed<T>) {
  return asAnyObserved<T>(object).metadata;
}
