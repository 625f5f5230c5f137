/**
 * One store member with the etcd API, configured as in `wherry up`: `bun member.ts SETUP`. It reads commands from
 * standard input, and can also generate load in process, without gRPC.
 */
import { z } from "zod";
import { realClock } from "../../src/env/real/clock.ts";
import { realDisk } from "../../src/env/real/fs/disk.ts";
import { releaseMemoryWhenIdle } from "../../src/env/real/host/idle_memory.ts";
import { createLog } from "../../src/env/real/log.ts";
import { realPeerLink } from "../../src/env/real/peer/link.ts";
import { realRandom } from "../../src/env/real/random.ts";
import type { AssignedMembership } from "../../src/store/cluster.ts";
import { openEmbeddedStore } from "../../src/store/embedded_store.ts";
import { startEtcdServer } from "../../src/store/etcd/server/server.ts";
import { formatHexId, memberFromJson, memberToJson, parseHexId } from "../../src/store/membership/members_file.ts";
import { serveCommands } from "../child.ts";
import { LoadCommand, Loader } from "./loader.ts";
import { MemberSetup, type MemberSlotJson } from "./member_setup.ts";
import { storeTarget } from "./store_target.ts";

const MemberCommand = z.union([
  LoadCommand,
  z.object({ type: z.literal("ready") }),
  z.object({ type: z.literal("admit"), name: z.string(), publicKey: z.string(), peerPort: z.int() }),
  z.object({ type: z.literal("promote") }),
]);

const setup = MemberSetup.parse(JSON.parse(process.argv[2] ?? ""));
const log = createLog({
  level: "warn",
  format: "text",
  clock: realClock,
  write: (line) => void process.stderr.write(`${line}\n`),
});
const parseMemberSlot = ({ clusterId, memberId, members }: z.infer<typeof MemberSlotJson>): AssignedMembership => ({
  clusterId: parseHexId(clusterId),
  memberId: parseHexId(memberId),
  members: members.map(memberFromJson),
});
const store = await openEmbeddedStore({
  disk: realDisk,
  clock: realClock,
  random: realRandom,
  log,
  directory: setup.directory,
  cluster: {
    link: realPeerLink({ clock: realClock, random: realRandom, log }),
    listen: { address: "127.0.0.1", port: setup.peerPort },
    identity: setup.identity,
    publicKey: setup.identity.publicKeySha256,
    self: { name: setup.name, peerAddresses: [`127.0.0.1:${setup.peerPort}`], clientUrls: [] },
  },
  ...(setup.slot === undefined ? {} : { slot: parseMemberSlot(setup.slot) }),
});
const server =
  setup.etcdApi === undefined
    ? undefined
    : await startEtcdServer({
        store,
        listen: { address: "127.0.0.1", port: setup.etcdApi.port },
        tls: setup.etcdApi.tls,
        clock: realClock,
        log,
      });
releaseMemoryWhenIdle(realClock);
const loader = new Loader(async () => storeTarget(store));
await serveCommands(async (text) => {
  const command = MemberCommand.parse(text);
  switch (command.type) {
    case "ready":
      return {};
    case "admit": {
      const { name, publicKey, peerPort } = command;
      const peerAddresses = [`127.0.0.1:${peerPort}`];
      const member = await store.memberAdd({ name, publicKey, peerAddresses, clientUrls: [], role: "learner" });
      const members = store.members().map(memberToJson);
      return { clusterId: formatHexId(store.status().clusterId), memberId: formatHexId(member.id), members };
    }
    case "promote":
      return store.memberPromote(store.status().memberId);
    default:
      return loader.execute(command);
  }
});
await server?.close();
await store.close();
process.exit(0);
