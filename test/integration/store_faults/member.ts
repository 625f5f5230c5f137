/** One store member in its own process, with a real disk, network and clock. member_process.ts starts it. */

import { realClock } from "../../../src/env/real/clock.ts";
import { realDisk } from "../../../src/env/real/fs/disk.ts";
import { createLog } from "../../../src/env/real/log.ts";
import { realPeerLink } from "../../../src/env/real/peer/link.ts";
import { realRandom } from "../../../src/env/real/random.ts";
import { allKeysRange, changesOf } from "../../../src/sim/workloads/store/client.ts";
import type { ClusterStore } from "../../../src/store/cluster.ts";
import { startEmbeddedStore } from "../../../src/store/embedded_store.ts";
import { StoreError } from "../../../src/store/store.ts";
import { startWitness } from "../../../src/store/witness/witness.ts";
import { calls, type FromMember, requestTimeoutMs, type Start, toMember } from "./protocol.ts";

const sendToParent = (message: FromMember) => void process.send?.(message);
// Exit if the parent process exits, because no more requests can arrive.
process.on("disconnect", () => process.exit(0));

let store: ClusterStore | undefined;
let injectedBug: Start["breaks"];

process.on("message", (message) => {
  const parsed = toMember.parse(message);
  if ("start" in parsed) {
    injectedBug = parsed.start.breaks;
    start(parsed.start).catch((error: unknown) => {
      console.error(error);
      process.exit(1);
    });
    return;
  }
  const { id } = parsed;
  handleCall(parsed.call, parsed.request).then(
    (response) => sendToParent({ type: "answer", id, answer: response }),
    (error: unknown) => {
      const { code, message } =
        error instanceof StoreError ? error : { code: "InvalidArgument", message: String(error) };
      sendToParent({ type: "refusal", id, code, message });
    },
  );
});

async function start({ name, directory, address, identity, place: slot, role }: Start): Promise<void> {
  const log = createLog({
    level: "warn",
    format: "text",
    write: (line) => process.stderr.write(`${name}: ${line}`),
    clock: realClock,
  });
  const effects = { clock: realClock, random: realRandom, log };
  const cluster = {
    link: realPeerLink(effects),
    listen: { address, port: 2380 },
    identity,
    publicKey: identity.publicKeySha256,
    self: { name, peerAddresses: [`${address}:2380`], clientUrls: [] },
  };
  const common = {
    ...effects,
    disk: realDisk,
    directory,
    cluster,
    ...(slot === undefined ? {} : { slot }),
    onFailure: (error: Error) => {
      console.error(error);
      process.exit(1);
    },
  };
  if (role === "witness") {
    await startWitness(common);
    sendToParent({ type: "open" });
    sendToParent({ type: "ready" });
    return;
  }
  const opened = await startEmbeddedStore({
    ...common,
    segmentBytes: 64 * 1024,
    snapshotBytes: 200_000,
    compaction: "off",
    requestTimeoutMs,
  });
  store = opened;
  let eventCount = 0;
  opened.watch(
    { ...allKeysRange, startRevision: 2 },
    {
      events: (revision, events) => {
        if (injectedBug === "lost events" && ++eventCount === 20) return;
        sendToParent({ type: "events", revision, changes: changesOf(events) });
      },
      ended: () => undefined,
    },
  );
  opened.onLeadership((term) => {
    if (term !== undefined) sendToParent({ type: "leads", term, memberId: opened.status().memberId });
  });
  sendToParent({ type: "open" });
  await opened.ready;
  sendToParent({ type: "ready" });
}

/** Copies keys and values, because Bun 1.4.5 does not send a view of a larger buffer over IPC intact. */
async function handleCall(call: string, request: unknown): Promise<unknown> {
  if (store === undefined) throw new StoreError("Unavailable", "The store is not open yet");
  switch (call) {
    case "range": {
      const range = calls.range.request.parse(request);
      const { kvs, ...rest } = await store.range(
        injectedBug === "stale reads" ? { ...range, serializable: true } : range,
      );
      return {
        ...rest,
        kvs: kvs.map((kv) => ({ ...kv, key: Uint8Array.from(kv.key), value: Uint8Array.from(kv.value) })),
      };
    }
    case "txn":
      return store.txn(calls.txn.request.parse(request));
    case "leaseGrant":
      return store.leaseGrant(calls.leaseGrant.request.parse(request));
    case "leaseList":
      return store.leaseList();
    case "memberAdd":
      return store.memberAdd(calls.memberAdd.request.parse(request));
    case "memberPromote":
      return store.memberPromote(calls.memberPromote.request.parse(request));
    case "moveLeader":
      return store.moveLeader(calls.moveLeader.request.parse(request));
    case "hashKv":
      return store.hashKv(calls.hashKv.request.parse(request));
    case "report":
      return { status: store.status(), members: store.members(), alarms: store.alarms() };
    default:
      throw new Error(`Unknown call "${call}"`);
  }
}
