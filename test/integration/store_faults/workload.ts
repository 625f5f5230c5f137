/**
 * Kills (SIGKILL), pauses (SIGSTOP) and partitions real member processes under load. Afterwards all members must agree,
 * and clients and watchers must have seen one history. This is the real-time counterpart of the simulator's store
 * workload.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { realClock } from "../../../src/env/real/clock.ts";
import { realPki } from "../../../src/env/real/pki/pki.ts";
import { realRandom } from "../../../src/env/real/random.ts";
import { SeededRandom } from "../../../src/sim/random.ts";
import { broken, Violation } from "../../../src/sim/violation.ts";
import { chooseAction, executeAction, learn, leasedKeys } from "../../../src/sim/workloads/store/client.ts";
import { type Action, checkHistory, type Operation, type Watched } from "../../../src/sim/workloads/store/history.ts";
import type { StoreWorkloadResult } from "../../../src/sim/workloads/store/store_workload.ts";
import { eventually } from "../../e2e/support/command.ts";
import { TestNetwork } from "../../e2e/support/docker_in_namespace.ts";
import { faultsOf, leaderKilled, type RealFault } from "./faults.ts";
import { MemberProcess } from "./member_process.ts";
import type { InjectedBug, Report } from "./protocol.ts";

export interface FaultRunOptions {
  readonly seed: number;
  /** Of load and faults, and again until enough was done; the convergence at the end comes on top. */
  readonly seconds: number;
  readonly members?: number;
  /** One more, that votes and holds no data. */
  readonly witness?: boolean;
  readonly breaks?: InjectedBug;
  /** Faults by their names; default: all. */
  readonly only?: readonly string[];
  readonly note?: (line: string) => void;
}

export interface FaultRunResult extends StoreWorkloadResult {
  /** By kind of fault: from its beginning to the first acknowledgement of a write that was asked for later; milliseconds. */
  readonly failoverMs: ReadonlyMap<string, readonly number[]>;
}

/** A client waits no longer; what it asked for may be done nevertheless. */
const clientTimeoutMs = 8000;
const convergeMs = 60_000;
const clients = 6;
/** What was told of fewer would say little. */
const fewestAcknowledged = 100;
const mostRounds = 6;

/** Throws Violation. Needs root, for network namespaces of its own. */
export async function runFaults(options: FaultRunOptions): Promise<FaultRunResult> {
  const directory = mkdtempSync(join(tmpdir(), "wherry-faults-"));
  // Short, for they name interfaces too; several runs at a time do not meet.
  const machine = `wf${process.pid}-`;
  const network = await TestNetwork.create(`${machine}w`);
  const run = new FaultRun(options);
  try {
    await run.found(network, machine, directory);
    return await run.run();
  } catch (error) {
    // What the processes said is gone with them.
    if (error instanceof Violation) throw new Violation(error.kind, `${error.message}\n${run.said}`);
    throw error;
  } finally {
    await run.destroy();
    await network.destroy();
    rmSync(directory, { recursive: true, force: true });
  }
}

class FaultRun {
  readonly #options: FaultRunOptions;
  readonly #random: SeededRandom;
  /** Those with data. */
  readonly #members: MemberProcess[] = [];
  #witness: MemberProcess | undefined;
  readonly #operations: Operation[] = [];
  readonly #watched: Watched[] = [];
  readonly #leaders = new Map<number, string>();
  readonly #heldDown = new Set<MemberProcess>();
  readonly #begun: { readonly name: string; readonly atMs: number }[] = [];
  readonly #abort = new AbortController();
  /** Found where nobody waits for it. */
  #failure: unknown;
  #nextValue = 1;
  /** Operations, those included that nobody waits for any more. */
  #inFlight = 0;

  constructor(options: FaultRunOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
  }

  async found(network: TestNetwork, machine: string, directory: string): Promise<void> {
    const count = this.#options.members ?? 3;
    for (let at = 1; at <= count + (this.#options.witness === true ? 1 : 0); at++) {
      const role = at > count ? "witness" : "data";
      const name = role === "data" ? `m${at}` : "w";
      const identity = await realPki(realClock, realRandom).createPeerIdentity(name);
      const member = await MemberProcess.create({
        name,
        machine: `${machine}${at}`,
        address: `192.0.2.3${at}`,
        directory: join(directory, name),
        identity,
        role,
        network,
        breaks: this.#options.breaks,
        onLife: () => this.#attend(name),
      });
      const [first] = this.#members;
      if (role === "data") this.#members.push(member);
      else this.#witness = member;
      if (first === undefined) {
        member.start();
        await eventually(`${name} to run`, () => member.isReady);
        continue;
      }
      const { status } = await first.call("report", undefined);
      const place = {
        name,
        publicKey: identity.publicKeySha256,
        peerAddresses: [`${member.address}:2380`],
        clientUrls: [],
      };
      const { id: memberId } = await first.call("memberAdd", { ...place, role: role === "data" ? "learner" : role });
      const { members } = await first.call("report", undefined);
      member.start({ clusterId: status.clusterId, memberId, members });
      await eventually(`${name} to run`, () => member.isReady);
      if (role === "witness") return;
      await eventually(`${name} to become a voter`, async () => {
        await member.call("memberPromote", memberId);
        return true;
      });
    }
  }

  async run(): Promise<FaultRunResult> {
    const { seconds, only } = this.#options;
    const background = [
      ...this.#all.map((member) => this.#guard(member)),
      ...Array.from({ length: clients }, (_, at) => this.#client(`client ${at + 1}`)),
    ];
    const watchedFor = Promise.all(
      background.map((part) =>
        part.catch((error: unknown) => {
          this.#failure ??= error;
        }),
      ),
    );
    if (only?.includes(leaderKilled) ?? true) await this.#killLeader();
    // A busy machine needs longer for as much.
    for (let round = 1; round === 1 || (this.#acknowledged < fewestAcknowledged && round <= mostRounds); round++)
      await this.#disturb(seconds);
    const from = performance.now();
    await this.#converge();
    const convergedMs = performance.now() - from;
    this.#abort.abort();
    await watchedFor;
    if (this.#failure !== undefined) throw this.#failure;
    const revision = await this.#agree();
    return {
      operations: this.#operations.length,
      acknowledged: this.#acknowledged,
      revision,
      terms: this.#leaders.size,
      watched: this.#watched.reduce((sum, { events }) => sum + events.length, 0),
      convergedMs,
      faults: this.#counts(),
      failoverMs: this.#failover(),
    };
  }

  async #disturb(seconds: number): Promise<void> {
    const { only } = this.#options;
    const untilMs = performance.now() + seconds * 1000;
    const sequences = faultsOf(this.#all, this.#heldDown, () => this.#isEveryWordTwice())
      .map((faults) => faults.filter(({ name }) => only?.includes(name) ?? true))
      .map((faults) => this.#faults(faults, untilMs));
    await Promise.all([...sequences, this.#pause(seconds * 1000)]);
    if (this.#failure !== undefined) throw this.#failure;
  }

  get #acknowledged(): number {
    return this.#operations.filter(({ outcome }) => outcome?.type === "done").length;
  }

  async destroy(): Promise<void> {
    this.#abort.abort();
    for (const member of this.#all) await member.destroy();
  }

  get #all(): MemberProcess[] {
    return [...this.#members, ...(this.#witness === undefined ? [] : [this.#witness])];
  }

  get #isOver(): boolean {
    return this.#abort.signal.aborted || this.#failure !== undefined;
  }

  #note(line: string): void {
    this.#options.note?.(`${(performance.now() / 1000).toFixed(3)} ${line}`);
  }

  /** A watcher of each life, and who leads. */
  #attend(name: string) {
    const watched: Watched = { watcher: `the watcher at ${name}`, from: 2, events: [] };
    this.#watched.push(watched);
    return {
      events: (revision: number, changes: Watched["events"][number]["changes"]) => {
        watched.events.push({ revision, changes });
      },
      leads: (term: number, memberId: bigint) => {
        const id = `${name} as ${memberId}`;
        this.#note(`${id} leads in term ${term}`);
        const before = this.#leaders.get(term);
        if (before !== undefined && before !== id)
          this.#failure ??= new Violation("correctness", `term ${term} has two leaders: ${before} and ${id}`);
        this.#leaders.set(term, id);
      },
    };
  }

  /** What an operator's service manager does: starts what has ended, and asks for a vote that was lost with its data. */
  async #guard(member: MemberProcess): Promise<void> {
    const random = this.#random.fork();
    while (!this.#isOver) {
      await this.#pause(random.between(50, 500));
      if (this.#heldDown.has(member) || this.#isOver) continue;
      if (!member.isRunning) {
        this.#note(`${member.name} starts`);
        member.start();
        continue;
      }
      if (!member.isUp || member.isStopped) continue;
      const report = await this.#report(member);
      const own = report?.members.find(({ id }) => id === report.status.memberId);
      if (own?.role === "learner") await this.#withTimeout(member.call("memberPromote", own.id).catch(() => undefined));
    }
  }

  async #client(name: string): Promise<void> {
    const random = this.#random.fork();
    const known = new Map<string, number>();
    while (!this.#isOver) {
      await this.#pause(random.between(0, 40));
      const up = this.#members.filter(({ isUp }) => isUp);
      const member = up[random.below(Math.max(1, up.length))];
      if (member === undefined) continue;
      const operation = this.#begin(
        name,
        chooseAction(random, known, () => `v${this.#nextValue++}`),
      );
      await this.#carryOut(member, operation, random);
      learn(known, operation);
    }
  }

  #begin(client: string, action: Action): Operation {
    const operation: Operation = { client, action, invokedMs: performance.now(), outcome: undefined };
    this.#operations.push(operation);
    return operation;
  }

  async #carryOut(member: MemberProcess, operation: Operation, random: SeededRandom): Promise<void> {
    const how = { nowMs: () => performance.now(), leaseSeconds: () => random.between(2, 4) };
    this.#inFlight++;
    const carriedOut = executeAction(member, operation.action, how).finally(() => this.#inFlight--);
    operation.outcome = await this.#withTimeout(carriedOut);
  }

  #pause(delayMs: number): Promise<void> {
    return sleep(delayMs, undefined, { signal: this.#abort.signal }).catch(() => undefined);
  }

  /** undefined: nobody waited that long. */
  async #withTimeout<T>(answer: Promise<T>): Promise<T | undefined> {
    const timer = new AbortController();
    const late = sleep(clientTimeoutMs, undefined, { signal: timer.signal }).catch(() => undefined);
    try {
      return await Promise.race([answer, late]);
    } finally {
      timer.abort();
    }
  }

  #report(member: MemberProcess): Promise<Report | undefined> {
    return this.#withTimeout(member.call("report", undefined).catch(() => undefined));
  }

  async #faults([first, ...others]: readonly RealFault[], untilMs: number): Promise<void> {
    const random = this.#random.fork();
    if (first === undefined) return;
    const left = () => Math.max(0, untilMs - performance.now());
    while (left() > 0 && this.#failure === undefined) {
      await sleep(Math.min(random.between(200, 3000), left()));
      if (left() === 0) return;
      const fault = random.pick([first, ...others]);
      const leader = await this.#leader();
      const atMs = performance.now();
      const end = await fault.begin(random, leader);
      if (end === undefined) continue;
      this.#begun.push({ name: fault.name, atMs });
      this.#note(`fault: ${fault.name}`);
      await sleep(Math.min(random.between(...fault.lasts), left()));
      await end();
      this.#note(`fault is over: ${fault.name}`);
    }
  }

  /** Whatever the seed chooses besides: a cluster whose leader was killed goes on in another term. */
  async #killLeader(): Promise<void> {
    const leader = await eventually("a leader", () => this.#leader());
    this.#begun.push({ name: leaderKilled, atMs: performance.now() });
    this.#note(`fault: ${leaderKilled}, ${leader.name}`);
    await leader.kill();
  }

  /** All vote, and have all that any of them holds for certain: one disk may be lost. */
  async #isEveryWordTwice(): Promise<boolean> {
    // What a witness has acknowledged nobody can be asked for.
    if (this.#witness !== undefined) return false;
    const running = this.#members.filter(({ isUp, isStopped }) => isUp && !isStopped);
    const reports = (await Promise.all(running.map((member) => this.#report(member)))).filter(
      (report) => report !== undefined,
    );
    const told = Math.max(0, ...reports.map(({ status }) => status.commitIndex));
    return (
      reports.length === this.#members.length &&
      reports.every(({ status, members }) => {
        const voters = members.filter(({ role }) => role === "voter");
        return voters.length === this.#members.length && status.appliedIndex >= told;
      })
    );
  }

  async #leader(): Promise<MemberProcess | undefined> {
    for (const member of this.#members.filter(({ isUp, isStopped }) => isUp && !isStopped))
      if ((await this.#report(member))?.status.isLeader === true) return member;
    return undefined;
  }

  /** All run, all vote, and each takes a write. */
  async #converge(): Promise<void> {
    this.#heldDown.clear();
    const isWell = async (member: MemberProcess) => {
      const members = (await this.#report(member))?.members ?? [];
      return members.length === this.#all.length && members.every(({ role }) => role !== "learner");
    };
    try {
      await eventually(
        "all members to run and to vote",
        async () => (await Promise.all(this.#members.map(isWell))).every((well) => well),
        convergeMs,
      );
      for (const member of this.#members)
        await eventually(
          `${member.name} to accept a write`,
          async () => {
            const change = { key: "last", value: `v${this.#nextValue++}` };
            const operation = this.#begin("the last one", { type: "write", changes: [change] });
            await this.#carryOut(member, operation, this.#random);
            return operation.outcome?.type === "done";
          },
          convergeMs,
        );
    } catch (error) {
      throw new Violation("liveness", `${String(error)}; ${await this.#describe()}`);
    }
  }

  async #describe(): Promise<string> {
    const each = this.#members.map(async (member) => {
      const report = await this.#report(member);
      if (report === undefined) return `${member.name} is not responding`;
      const { status, members } = report;
      return `${member.name} term ${status.term} applied ${status.appliedIndex} leader ${status.leaderId} members ${members.map(({ name, role }) => `${name}:${role}`).join(",")}`;
    });
    return (await Promise.all(each)).join("; ");
  }

  /** By the processes, the last of it. */
  get said(): string {
    return this.#all.map(({ name, said }) => `--- ${name} said\n${said.slice(-3000)}`).join("\n");
  }

  /** When the last lease has ended and all have told all, states and histories are the same. */
  async #agree(): Promise<number> {
    const [first] = this.#members;
    if (first === undefined) throw new Error("There are no members");
    const told = (name: string) => this.#watched.filter(({ watcher }) => watcher.endsWith(name)).at(-1)?.events ?? [];
    const lasts = () => this.#members.map(({ name }) => told(name).at(-1)?.revision);
    const reports = () => Promise.all(this.#members.map((member) => member.call("report", undefined)));
    // What a client did not wait for may still come.
    const agreed = eventually(
      "all members and watchers to reach the same revision, with no leases and no calls in flight",
      async () => {
        const [only = 0, ...others] = new Set((await reports()).map(({ status }) => status.revision));
        const leases = await first.call("leaseList", undefined);
        const isQuiet = this.#inFlight === 0 && leases.length === 0;
        return isQuiet && others.length === 0 && lasts().every((last) => last === only) ? only : undefined;
      },
      convergeMs,
    );
    const revision = await agreed.catch(async (error: unknown) => {
      const revisions = (await reports()).map(({ status }) => status.revision);
      throw new Violation(
        "liveness",
        `${String(error)}: revisions ${revisions.join(", ")}, watchers at ${lasts().join(", ")}, calls ${this.#inFlight}`,
      );
    });
    for (const { alarm, member } of (await reports()).flatMap(({ alarms }) => alarms))
      broken(`alarm ${alarm} is raised for member ${member}`);
    const hashes = await Promise.all(this.#members.map((member) => member.call("hashKv", revision)));
    if (new Set(hashes.map(({ hash }) => hash)).size > 1)
      broken(`members disagree on the state at revision ${revision}: ${hashes.map(({ hash }) => hash).join(", ")}`);
    const histories = this.#members.map(({ name }) => told(name)).sort((a, b) => b.length - a.length);
    checkHistory(histories[0] ?? [], this.#operations, this.#watched, new Set(leasedKeys));
    return revision;
  }

  #counts(): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const { name } of this.#begun) counts[name] = (counts[name] ?? 0) + 1;
    return counts;
  }

  #failover(): Map<string, number[]> {
    const writes = this.#operations.filter(
      ({ action, outcome }) => action.type !== "read" && outcome?.type === "done" && outcome.succeeded !== false,
    );
    const times = new Map<string, number[]>();
    for (const { name, atMs } of this.#begun) {
      const after = writes.flatMap(({ invokedMs, outcome }) =>
        invokedMs >= atMs && outcome?.type === "done" ? [outcome.returnedMs - atMs] : [],
      );
      if (after.length > 0) times.set(name, [...(times.get(name) ?? []), Math.min(...after)]);
    }
    return times;
  }
}
