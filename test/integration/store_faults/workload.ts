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
import { throwViolation, Violation } from "../../../src/sim/violation.ts";
import {
  chooseAction,
  executeAction,
  leasedKeys,
  updateSeenRevisions,
} from "../../../src/sim/workloads/store/client.ts";
import {
  type Action,
  checkHistory,
  type Operation,
  type WatchRecord,
} from "../../../src/sim/workloads/store/history.ts";
import type { StoreWorkloadResult } from "../../../src/sim/workloads/store/store_workload.ts";
import { eventually } from "../../e2e/support/command.ts";
import { TestNetwork } from "../../e2e/support/docker_in_namespace.ts";
import { faultsOf, leaderKilled, type RealFault } from "./faults.ts";
import { MemberProcess } from "./member_process.ts";
import type { InjectedBug, Report } from "./protocol.ts";

export interface FaultRunOptions {
  readonly seed: number;
  /** The duration of one round of load and faults. Rounds repeat until enough operations are acknowledged. */
  readonly seconds: number;
  readonly members?: number;
  /** Adds a witness, which votes but stores no data. */
  readonly witness?: boolean;
  readonly injectedBug?: InjectedBug;
  /** The names of the faults to inject (default: all). */
  readonly only?: readonly string[];
  readonly note?: (line: string) => void;
}

export interface FaultRunResult extends StoreWorkloadResult {
  /** By fault name: the time from each injection to the first acknowledgement of a write that started after it. */
  readonly failoverMs: ReadonlyMap<string, readonly number[]>;
}

/** After this timeout, a client stops waiting. Its request may still be applied. */
const clientTimeoutMs = 8000;
const convergeMs = 60_000;
const clients = 6;
/** A run with fewer acknowledged operations would prove little. */
const minAcknowledged = 100;
const maxRounds = 6;

/** Throws a Violation if a check fails. Needs root, because it creates network namespaces. */
export async function runFaults(options: FaultRunOptions): Promise<FaultRunResult> {
  const directory = mkdtempSync(join(tmpdir(), "wherry-faults-"));
  // The prefix is short because it is also used in interface names. The PID keeps concurrent runs apart.
  const namespacePrefix = `wf${process.pid}-`;
  const network = await TestNetwork.create(`${namespacePrefix}w`);
  const run = new FaultRun(options);
  try {
    await run.bootstrap(network, namespacePrefix, directory);
    return await run.run();
  } catch (error) {
    // Add the members' logs to the error, because they are lost when the run is destroyed.
    if (error instanceof Violation) throw new Violation(error.kind, `${error.message}\n${run.logs}`);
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
  /** The members that store data, without the witness. */
  readonly #members: MemberProcess[] = [];
  #witness: MemberProcess | undefined;
  readonly #operations: Operation[] = [];
  readonly #watched: WatchRecord[] = [];
  readonly #leaders = new Map<number, string>();
  readonly #heldDown = new Set<MemberProcess>();
  readonly #injected: { readonly name: string; readonly atMs: number }[] = [];
  readonly #abort = new AbortController();
  /** The first error of a background task. */
  #failure: unknown;
  #nextValue = 1;
  /** The number of operations in flight, including those whose client has timed out. */
  #inFlight = 0;

  constructor(options: FaultRunOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
  }

  async bootstrap(network: TestNetwork, namespacePrefix: string, directory: string): Promise<void> {
    const count = this.#options.members ?? 3;
    for (let at = 1; at <= count + (this.#options.witness === true ? 1 : 0); at++) {
      const role = at > count ? "witness" : "data";
      const name = role === "data" ? `m${at}` : "w";
      const identity = await realPki(realClock, realRandom).createPeerIdentity(name);
      const member = await MemberProcess.create({
        name,
        namespace: `${namespacePrefix}${at}`,
        address: `192.0.2.3${at}`,
        directory: join(directory, name),
        identity,
        role,
        network,
        injectedBug: this.#options.injectedBug,
        createListener: () => this.#createListener(name),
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
      const newMember = {
        name,
        publicKey: identity.publicKeySha256,
        peerAddresses: [`${member.address}:2380`],
        clientUrls: [],
      };
      const { id: memberId } = await first.call("memberAdd", {
        ...newMember,
        role: role === "data" ? "learner" : role,
      });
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
      ...this.#all.map((member) => this.#supervise(member)),
      ...Array.from({ length: clients }, (_, at) => this.#client(`client ${at + 1}`)),
    ];
    const backgroundDone = Promise.all(
      background.map((part) =>
        part.catch((error: unknown) => {
          this.#failure ??= error;
        }),
      ),
    );
    if (only?.includes(leaderKilled) ?? true) await this.#killLeader();
    // A busy host needs more rounds to acknowledge enough operations.
    for (let round = 1; round === 1 || (this.#acknowledged < minAcknowledged && round <= maxRounds); round++)
      await this.#runRound(seconds);
    const from = performance.now();
    await this.#converge();
    const convergedMs = performance.now() - from;
    this.#abort.abort();
    await backgroundDone;
    if (this.#failure !== undefined) throw this.#failure;
    const revision = await this.#checkAgreement();
    return {
      operations: this.#operations.length,
      acknowledged: this.#acknowledged,
      revision,
      terms: this.#leaders.size,
      watched: this.#watched.reduce((sum, { events }) => sum + events.length, 0),
      convergedMs,
      faults: this.#counts(),
      failoverMs: this.#failoverTimes(),
    };
  }

  async #runRound(seconds: number): Promise<void> {
    const { only } = this.#options;
    const untilMs = performance.now() + seconds * 1000;
    const sequences = faultsOf(this.#all, this.#heldDown, () => this.#isFullyReplicated())
      .map((faults) => faults.filter(({ name }) => only?.includes(name) ?? true))
      .map((faults) => this.#injectFaults(faults, untilMs));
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

  get #isFinished(): boolean {
    return this.#abort.signal.aborted || this.#failure !== undefined;
  }

  #note(line: string): void {
    this.#options.note?.(`${(performance.now() / 1000).toFixed(3)} ${line}`);
  }

  /** Records the watch events of one run of a member's process, and checks that each term has at most one leader. */
  #createListener(name: string) {
    const watched: WatchRecord = { watcher: `the watcher at ${name}`, from: 2, events: [] };
    this.#watched.push(watched);
    return {
      events: (revision: number, changes: WatchRecord["events"][number]["changes"]) => {
        watched.events.push({ revision, changes });
      },
      elected: (term: number, memberId: bigint) => {
        const id = `${name} as ${memberId}`;
        this.#note(`${id} leads in term ${term}`);
        const before = this.#leaders.get(term);
        if (before !== undefined && before !== id)
          this.#failure ??= new Violation("correctness", `term ${term} has two leaders: ${before} and ${id}`);
        this.#leaders.set(term, id);
      },
    };
  }

  /**
   * Acts as a service manager: restarts the member if it has exited, and promotes it if data loss made it a learner.
   */
  async #supervise(member: MemberProcess): Promise<void> {
    const random = this.#random.fork();
    while (!this.#isFinished) {
      await this.#pause(random.between(50, 500));
      if (this.#heldDown.has(member) || this.#isFinished) continue;
      if (!member.isRunning) {
        this.#note(`${member.name} starts`);
        member.start();
        continue;
      }
      if (!member.isUp || member.isPaused) continue;
      const report = await this.#report(member);
      const self = report?.members.find(({ id }) => id === report.status.memberId);
      if (self?.role === "learner")
        await this.#withTimeout(member.call("memberPromote", self.id).catch(() => undefined));
    }
  }

  async #client(name: string): Promise<void> {
    const random = this.#random.fork();
    const known = new Map<string, number>();
    while (!this.#isFinished) {
      await this.#pause(random.between(0, 40));
      const up = this.#members.filter(({ isUp }) => isUp);
      const member = up[random.below(Math.max(1, up.length))];
      if (member === undefined) continue;
      const operation = this.#begin(
        name,
        chooseAction(random, known, () => `v${this.#nextValue++}`),
      );
      await this.#execute(member, operation, random);
      updateSeenRevisions(known, operation);
    }
  }

  #begin(client: string, action: Action): Operation {
    const operation: Operation = { client, action, invokedMs: performance.now(), outcome: undefined };
    this.#operations.push(operation);
    return operation;
  }

  async #execute(member: MemberProcess, operation: Operation, random: SeededRandom): Promise<void> {
    const context = { nowMs: () => performance.now(), leaseSeconds: () => random.between(2, 4) };
    this.#inFlight++;
    const execution = executeAction(member, operation.action, context).finally(() => this.#inFlight--);
    operation.outcome = await this.#withTimeout(execution);
  }

  #pause(delayMs: number): Promise<void> {
    return sleep(delayMs, undefined, { signal: this.#abort.signal }).catch(() => undefined);
  }

  /** Resolves to undefined on timeout. */
  async #withTimeout<T>(promise: Promise<T>): Promise<T | undefined> {
    const timer = new AbortController();
    const timeout = sleep(clientTimeoutMs, undefined, { signal: timer.signal }).catch(() => undefined);
    try {
      return await Promise.race([promise, timeout]);
    } finally {
      timer.abort();
    }
  }

  #report(member: MemberProcess): Promise<Report | undefined> {
    return this.#withTimeout(member.call("report", undefined).catch(() => undefined));
  }

  async #injectFaults([first, ...others]: readonly RealFault[], untilMs: number): Promise<void> {
    const random = this.#random.fork();
    if (first === undefined) return;
    const remainingMs = () => Math.max(0, untilMs - performance.now());
    while (remainingMs() > 0 && this.#failure === undefined) {
      await sleep(Math.min(random.between(200, 3000), remainingMs()));
      if (remainingMs() === 0) return;
      const fault = random.pick([first, ...others]);
      const leader = await this.#leader();
      const atMs = performance.now();
      const clear = await fault.inject(random, leader);
      if (clear === undefined) continue;
      this.#injected.push({ name: fault.name, atMs });
      this.#note(`fault: ${fault.name}`);
      await sleep(Math.min(random.between(...fault.durationMs), remainingMs()));
      await clear();
      this.#note(`fault is over: ${fault.name}`);
    }
  }

  /** Every run kills the leader once, whatever its seed, so that it always covers a failover. */
  async #killLeader(): Promise<void> {
    const leader = await eventually("a leader", () => this.#leader());
    this.#injected.push({ name: leaderKilled, atMs: performance.now() });
    this.#note(`fault: ${leaderKilled}, ${leader.name}`);
    await leader.kill();
  }

  /** True if all members are voters and have applied every committed entry, so that one disk may be lost. */
  async #isFullyReplicated(): Promise<boolean> {
    // A witness acknowledges entries without storing their data, so a write may be on only one disk.
    if (this.#witness !== undefined) return false;
    const running = this.#members.filter(({ isUp, isPaused }) => isUp && !isPaused);
    const reports = (await Promise.all(running.map((member) => this.#report(member)))).filter(
      (report) => report !== undefined,
    );
    const commitIndex = Math.max(0, ...reports.map(({ status }) => status.commitIndex));
    return (
      reports.length === this.#members.length &&
      reports.every(({ status, members }) => {
        const voters = members.filter(({ role }) => role === "voter");
        return voters.length === this.#members.length && status.appliedIndex >= commitIndex;
      })
    );
  }

  async #leader(): Promise<MemberProcess | undefined> {
    for (const member of this.#members.filter(({ isUp, isPaused }) => isUp && !isPaused))
      if ((await this.#report(member))?.status.isLeader === true) return member;
    return undefined;
  }

  /** Waits until all members are running, are voters, and accept a write. */
  async #converge(): Promise<void> {
    this.#heldDown.clear();
    const hasAllVoters = async (member: MemberProcess) => {
      const members = (await this.#report(member))?.members ?? [];
      return members.length === this.#all.length && members.every(({ role }) => role !== "learner");
    };
    try {
      await eventually(
        "all members to run and to vote",
        async () => (await Promise.all(this.#members.map(hasAllVoters))).every((isHealthy) => isHealthy),
        convergeMs,
      );
      for (const member of this.#members)
        await eventually(
          `${member.name} to accept a write`,
          async () => {
            const change = { key: "last", value: `v${this.#nextValue++}` };
            const operation = this.#begin("the last one", { type: "write", changes: [change] });
            await this.#execute(member, operation, this.#random);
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

  /** The tail of each process's log. */
  get logs(): string {
    return this.#all.map(({ name, stderr }) => `--- log of ${name}\n${stderr.slice(-3000)}`).join("\n");
  }

  /** Waits until all leases have expired and all watchers have caught up, then compares states and histories. */
  async #checkAgreement(): Promise<number> {
    const [first] = this.#members;
    if (first === undefined) throw new Error("There are no members");
    const eventsOf = (name: string) =>
      this.#watched.filter(({ watcher }) => watcher.endsWith(name)).at(-1)?.events ?? [];
    const lastRevisions = () => this.#members.map(({ name }) => eventsOf(name).at(-1)?.revision);
    const reports = () => Promise.all(this.#members.map((member) => member.call("report", undefined)));
    // An operation whose client timed out may still be applied.
    const agreed = eventually(
      "all members and watchers to reach the same revision, with no leases and no calls in flight",
      async () => {
        const [only = 0, ...others] = new Set((await reports()).map(({ status }) => status.revision));
        const leases = await first.call("leaseList", undefined);
        const isQuiet = this.#inFlight === 0 && leases.length === 0;
        return isQuiet && others.length === 0 && lastRevisions().every((last) => last === only) ? only : undefined;
      },
      convergeMs,
    );
    const revision = await agreed.catch(async (error: unknown) => {
      const revisions = (await reports()).map(({ status }) => status.revision);
      throw new Violation(
        "liveness",
        `${String(error)}: revisions ${revisions.join(", ")}, watchers at ${lastRevisions().join(", ")}, calls ${this.#inFlight}`,
      );
    });
    for (const { alarm, member } of (await reports()).flatMap(({ alarms }) => alarms))
      throwViolation(`alarm ${alarm} is raised for member ${member}`);
    const hashes = await Promise.all(this.#members.map((member) => member.call("hashKv", revision)));
    if (new Set(hashes.map(({ hash }) => hash)).size > 1)
      throwViolation(
        `members disagree on the state at revision ${revision}: ${hashes.map(({ hash }) => hash).join(", ")}`,
      );
    const histories = this.#members.map(({ name }) => eventsOf(name)).sort((a, b) => b.length - a.length);
    checkHistory(histories[0] ?? [], this.#operations, this.#watched, new Set(leasedKeys));
    return revision;
  }

  #counts(): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const { name } of this.#injected) counts[name] = (counts[name] ?? 0) + 1;
    return counts;
  }

  #failoverTimes(): Map<string, number[]> {
    const writes = this.#operations.filter(
      ({ action, outcome }) => action.type !== "read" && outcome?.type === "done" && outcome.succeeded !== false,
    );
    const times = new Map<string, number[]>();
    for (const { name, atMs } of this.#injected) {
      const after = writes.flatMap(({ invokedMs, outcome }) =>
        invokedMs >= atMs && outcome?.type === "done" ? [outcome.returnedMs - atMs] : [],
      );
      if (after.length > 0) times.set(name, [...(times.get(name) ?? []), Math.min(...after)]);
    }
    return times;
  }
}
