/**
 * Runs two data members and a witness (a voter without data) as separate processes on loopback, and kills each data
 * member in turn.
 */

import { afterEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { z } from "zod";
import { sleep } from "../../env/clock.ts";
import { realClock } from "../../env/real/clock.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { realPeerLink } from "../../env/real/peer/link.ts";
import { realPki } from "../../env/real/pki/pki.ts";
import { realRandom } from "../../env/real/random.ts";
import { freePort, until } from "../../env/real/real.test_support.ts";
import type { AssignedMembership } from "../cluster.ts";
import { startEmbeddedStore } from "../embedded_store.ts";
import { silentLog } from "../log.test_support.ts";
import { HexId, MemberJson, memberFromJson, memberToJson, parseHexId } from "../membership/members_file.ts";
import type { ClusterOptions } from "../membership/peer_discovery.ts";
import { witnessFilePath } from "./record_file.ts";
import { containsWitness, startWitness } from "./witness.ts";

/** The IDs and member list that a new member needs in order to join. */
const AssignedMembershipJson = z.object({ clusterId: HexId, memberId: HexId, members: z.array(MemberJson) });
const ChildOptions = z.object({
  name: z.string(),
  role: z.enum(["store", "witness"]),
  directory: z.string(),
  port: z.number(),
  identity: z.object({ certificatePem: z.string(), privateKeyPem: z.string(), publicKeySha256: z.string() }),
  /** Differs for each start of a member. Every written key includes it, so keys stay unique across restarts. */
  run: z.number(),
  slot: AssignedMembershipJson.optional(),
});
type ChildOptions = z.infer<typeof ChildOptions>;

const addressOf = (port: number) => `127.0.0.1:${port}`;
const report = (event: string, value: unknown = "") => process.stdout.write(`@${event} ${JSON.stringify(value)}\n`);

/** The child process: either a witness, or a member that writes continuously and reports each acknowledged write. */
async function runMember({ name, role, directory, port, identity, run, slot: slotJson }: ChildOptions): Promise<void> {
  // Exit when the test process does.
  const commands = createInterface({ input: process.stdin });
  commands.on("close", () => process.exit(0));
  const slot: AssignedMembership | undefined =
    slotJson === undefined
      ? undefined
      : {
          clusterId: parseHexId(slotJson.clusterId),
          memberId: parseHexId(slotJson.memberId),
          members: slotJson.members.map(memberFromJson),
        };
  const dependencies = { disk: realDisk, clock: realClock, random: realRandom, log: silentLog, directory };
  const cluster: ClusterOptions = {
    link: realPeerLink({ clock: realClock, random: realRandom, log: silentLog }),
    listen: { address: "127.0.0.1", port },
    identity,
    publicKey: identity.publicKeySha256,
    self: { name, peerAddresses: [addressOf(port)], clientUrls: [] },
  };
  if (role === "witness") {
    const isRestart = await containsWitness(realDisk, directory);
    await startWitness({ ...dependencies, cluster, ...(slot === undefined || isRestart ? {} : { slot }) });
    report("ready");
    return new Promise(() => undefined);
  }
  const store = await startEmbeddedStore({ ...dependencies, cluster, ...(slot === undefined ? {} : { slot }) });
  await store.ready;
  const { memberId, clusterId } = store.status();
  while (store.members().some(({ id, role }) => id === memberId && role === "learner"))
    await store.memberPromote(memberId).catch(() => sleep(realClock, 50));
  report("ready");
  commands.on("line", (line) => {
    const command = z.object({ add: MemberJson.optional(), keys: z.boolean().optional() }).parse(JSON.parse(line));
    void (async () => {
      if (command.add !== undefined) {
        const { role, ...member } = memberFromJson(command.add);
        const { id } = await store.memberAdd({ ...member, role: role === "witness" ? "witness" : "learner" });
        const members = store.members().map(memberToJson);
        report("memberAdded", { clusterId: clusterId.toString(16), memberId: id.toString(16), members });
      } else {
        const { kvs } = await store.range({ key: Uint8Array.of(0), end: Uint8Array.of(0), keysOnly: true });
        report(
          "keys",
          kvs.map((kv) => new TextDecoder().decode(kv.key)),
        );
      }
    })();
  });
  let writeCount = 0;
  const writeForever = async (): Promise<never> => {
    while (true) {
      const key = `${name}.${run}.${writeCount++}`;
      const success = [{ type: "put" as const, key: new TextEncoder().encode(key), value: new Uint8Array(100) }];
      await store.txn({ compare: [], success, failure: [] }).then(
        () => report("done", key),
        () => sleep(realClock, 20),
      );
    }
  };
  await Promise.race(Array.from({ length: 4 }, writeForever));
}

const childOptionsJson = process.env.WHERRY_WITNESS_TEST;
if (childOptionsJson !== undefined) await runMember(ChildOptions.parse(JSON.parse(childOptionsJson)));

class MemberProcess {
  readonly options: ChildOptions;
  readonly acknowledged: Set<string>;
  /** The writes acknowledged since the last start. */
  writeCount = 0;
  #child: ReturnType<typeof MemberProcess.spawn> | undefined;
  #waiters: { readonly event: string; readonly resolve: (value: string) => void }[] = [];

  constructor(options: Omit<ChildOptions, "run">, acknowledged: Set<string>) {
    this.options = { ...options, run: 0 };
    this.acknowledged = acknowledged;
  }

  static spawn(options: ChildOptions) {
    return Bun.spawn([process.execPath, "test", import.meta.path], {
      env: { ...process.env, WHERRY_WITNESS_TEST: JSON.stringify(options) },
      stdin: "pipe",
      stdout: "pipe",
      stderr: "ignore",
    });
  }

  async start(run: number, slot?: z.infer<typeof AssignedMembershipJson>): Promise<void> {
    this.writeCount = 0;
    this.#child = MemberProcess.spawn({ ...this.options, run, ...(slot === undefined ? {} : { slot }) });
    const ready = this.#waitFor("ready");
    void this.#listen(this.#child.stdout);
    await ready;
  }

  async #listen(output: ReadableStream<Uint8Array>): Promise<void> {
    let tail = "";
    const decoder = new TextDecoder();
    for await (const chunk of output) {
      const lines = (tail + decoder.decode(chunk, { stream: true })).split("\n");
      tail = lines.pop() ?? "";
      for (const line of lines) {
        const [, event, value = ""] = /^@(\w+) (.*)$/.exec(line) ?? [];
        if (event === "done") {
          this.acknowledged.add(z.string().parse(JSON.parse(value)));
          this.writeCount++;
        }
        const waiter = this.#waiters.find((each) => each.event === event);
        if (waiter === undefined) continue;
        this.#waiters = this.#waiters.filter((each) => each !== waiter);
        waiter.resolve(value);
      }
    }
  }

  #waitFor(event: string): Promise<string> {
    return new Promise((resolve) => this.#waiters.push({ event, resolve }));
  }

  async request(responseEvent: string, command: unknown): Promise<unknown> {
    const response = this.#waitFor(responseEvent);
    this.#child?.stdin.write(`${JSON.stringify(command)}\n`);
    this.#child?.stdin.flush();
    return JSON.parse(await response);
  }

  async kill(): Promise<void> {
    this.#child?.kill("SIGKILL");
    await this.#child?.exited;
    this.#child = undefined;
  }
}

const cleanup: (() => unknown)[] = [];
afterEach(async () => {
  for (const each of cleanup.splice(0).reverse()) await each();
});

test("no acknowledged write is lost when each data member is killed in turn", async () => {
  const directory = mkdtempSync(join(tmpdir(), "wherry-witness-"));
  cleanup.push(() => rmSync(directory, { recursive: true }));
  const pki = realPki(realClock, realRandom);
  const acknowledged = new Set<string>();
  const createMember = async (name: string, role: ChildOptions["role"]) => {
    const identity = await pki.createPeerIdentity(name);
    const processOptions = { name, role, directory: join(directory, name), port: await freePort(), identity };
    const memberProcess = new MemberProcess(processOptions, acknowledged);
    cleanup.push(() => memberProcess.kill());
    return memberProcess;
  };
  const a = await createMember("a", "store");
  const b = await createMember("b", "store");
  const witness = await createMember("w", "witness");
  const addToCluster = async ({ options: { name, port, identity, role } }: MemberProcess) =>
    AssignedMembershipJson.parse(
      await a.request("memberAdded", {
        add: {
          id: "0",
          name,
          publicKey: identity.publicKeySha256,
          peerAddresses: [addressOf(port)],
          clientUrls: [],
          role: role === "witness" ? "witness" : "learner",
        },
      }),
    );
  const witnessFileMtime = () => statSync(witnessFilePath(witness.options.directory)).mtimeMs;
  /**
   * Waits until the follower is in sync. At that point the leader no longer needs the witness to commit, so the
   * witness's file stops changing.
   */
  const untilWitnessIdle = async () => {
    const mtimeBefore = witnessFileMtime();
    const acknowledgedBefore = acknowledged.size;
    await until(
      () => acknowledged.size > acknowledgedBefore + 300 && Date.now() - witnessFileMtime() > 1000,
      "the witness to become idle",
    );
    expect(witnessFileMtime()).toBeGreaterThanOrEqual(mtimeBefore);
  };

  await a.start(1);
  await b.start(1, await addToCluster(b));
  await witness.start(1, await addToCluster(witness));
  await until(() => a.writeCount > 200 && b.writeCount > 200, "writes through both");
  await untilWitnessIdle();

  const mtimeBeforeKill = witnessFileMtime();
  await a.kill();
  const killedAt = Date.now();
  const countBeforeAKilled = b.writeCount;
  await until(() => b.writeCount > countBeforeAKilled + 200, "writes without a");
  expect(Date.now() - killedAt).toBeLessThan(8000);
  expect(witnessFileMtime()).toBeGreaterThan(mtimeBeforeKill);

  await a.start(2);
  await until(() => a.writeCount > 100, "writes through a, which is back");
  await untilWitnessIdle();
  await b.kill();
  const countBeforeBKilled = a.writeCount;
  await until(() => a.writeCount > countBeforeBKilled + 200, "writes without b");

  // The witness may also fail while both data members are up.
  await b.start(3);
  await until(() => b.writeCount > 100, "writes through b, which is back");
  await untilWitnessIdle();
  await witness.kill();
  const countBeforeWitnessKilled = b.writeCount;
  await until(() => b.writeCount > countBeforeWitnessKilled + 200, "writes without the witness");

  const acknowledgedKeys = [...acknowledged];
  const keys = new Set(z.array(z.string()).parse(await a.request("keys", { keys: true })));
  expect(acknowledgedKeys.filter((key) => !keys.has(key))).toEqual([]);
  expect(acknowledgedKeys.length).toBeGreaterThan(1000);
}, 120_000);
