import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { podDisruptionBudgetKind } from "../../../kinds/policy/pod_disruption_budget.ts";
import type { SimulatedNode } from "../../node.ts";
import type { Simulation } from "../../simulation.ts";
import type { FleetChecker } from "./checker.ts";
import { namespace, type WorkloadSpec } from "./objects.ts";

/**
 * A simulated user who creates all workloads in the first third of the run. After that, the user changes workloads and
 * evicts pods. Only pods with a disruption budget are evicted. Each request goes to a random server.
 */
export class FleetUser {
  changes = 0;
  evictions = 0;
  readonly #sim: Simulation;
  readonly #nodes: readonly SimulatedNode[];
  readonly #checker: FleetChecker;
  readonly #shouldForceDelete: boolean;

  /**
   * If `shouldForceDelete` is true, pods are force-deleted instead of evicted. This deliberately bypasses their
   * disruption budgets, which the checker should then report.
   */
  constructor(sim: Simulation, nodes: readonly SimulatedNode[], checker: FleetChecker, shouldForceDelete: boolean) {
    this.#shouldForceDelete = shouldForceDelete;
    this.#sim = sim;
    this.#nodes = nodes;
    this.#checker = checker;
  }

  /**
   * Runs until `untilMs`, and makes about `steps` changes and evictions in total. The changes and evictions start after
   * a third of the time, even if some workloads have not been created yet.
   */
  async run(workloadSpecs: readonly WorkloadSpec[], steps: number, untilMs: number): Promise<void> {
    const thirdMs = (untilMs - this.#sim.clock.monotonicMs()) / 3;
    await Promise.all([
      this.#createAll(workloadSpecs, Math.floor(thirdMs / workloadSpecs.length)),
      sleep(this.#sim.clock, thirdMs).then(() =>
        this.#changeAndEvict(workloadSpecs, Math.floor((2 * thirdMs) / steps), untilMs),
      ),
    ]);
  }

  async #createAll(workloadSpecs: readonly WorkloadSpec[], pauseMs: number): Promise<void> {
    const random = this.#sim.random.fork();
    for (const workloadSpec of workloadSpecs) {
      await this.#create(workloadSpec);
      await sleep(this.#sim.clock, random.below(2 * pauseMs));
    }
  }

  async #changeAndEvict(workloadSpecs: readonly WorkloadSpec[], pauseMs: number, untilMs: number): Promise<void> {
    const { clock } = this.#sim;
    const random = this.#sim.random.fork();
    const budgetNames = new Set(
      workloadSpecs.filter(({ kind }) => kind === podDisruptionBudgetKind).map(({ name }) => name),
    );
    while (clock.monotonicMs() < untilMs) {
      await sleep(clock, random.below(2 * pauseMs));
      const pod = random.chance(0.3) ? this.#checker.pickReadyPod(random, budgetNames) : undefined;
      const workloadSpec = workloadSpecs[random.below(workloadSpecs.length)];
      if (pod !== undefined) await this.#evict(pod.metadata);
      else if (workloadSpec !== undefined) await this.#change(workloadSpec);
    }
  }

  /** Creates the object, retrying until it exists. */
  async #create({ kind, name, body: fields }: WorkloadSpec): Promise<void> {
    const body = { apiVersion: kind.apiVersion, kind: kind.kind, metadata: { namespace, name }, ...fields };
    const call = { verb: "create", resource: kind, namespace, body } as const;
    for (let code = 0; code !== 200 && code !== 409; await sleep(this.#sim.clock, code === 200 ? 0 : 1000))
      code = await this.#request(({ transport }) => transport.send(call));
  }

  async #change({ kind, name, randomPatch }: WorkloadSpec): Promise<void> {
    const body = randomPatch();
    if (body === undefined) return;
    const patchType = "application/merge-patch+json";
    const call = { verb: "patch", resource: kind, namespace, name, patchType, body } as const;
    if ((await this.#request(({ transport }) => transport.send(call))) === 200) this.changes++;
  }

  async #evict({ name, uid }: { readonly name: string; readonly uid: string }): Promise<void> {
    const deleteOptions = { preconditions: { uid } };
    const body = { apiVersion: "policy/v1", kind: "Eviction", metadata: { namespace, name }, deleteOptions };
    const pod = { resource: podKind, namespace, name };
    const call = this.#shouldForceDelete
      ? ({ ...pod, verb: "delete", body: { gracePeriodSeconds: 0 } } as const)
      : ({ ...pod, verb: "create", subresource: "eviction", body } as const);
    this.#checker.evictionRequestedUids.add(uid);
    const code = await this.#request(({ transport }) => transport.send(call));
    if (code === 200) this.evictions++;
    else if (code < 500) this.#checker.evictionRequestedUids.delete(uid);
  }

  /**
   * Sends a request to a random server and returns its status. 404, 409, 429 and 5xx are expected. Any other error is a
   * bug in the simulation, and is thrown.
   */
  async #request(send: (node: SimulatedNode) => Promise<unknown>): Promise<number> {
    const node = this.#nodes[this.#sim.random.below(this.#nodes.length)];
    if (node === undefined) throw new Error("a fleet has servers");
    try {
      await send(node);
      return 200;
    } catch (error) {
      if (!(error instanceof StatusError) || (error.code < 500 && ![404, 409, 429].includes(error.code))) throw error;
      this.#sim.trace.note(`${node.name} answers ${error.code}: ${describeError(error)}`);
      return error.code;
    }
  }
}
