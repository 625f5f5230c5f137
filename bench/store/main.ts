/** Figures of the store. `--help` says what there is. */
import { parseArgs } from "node:util";
import { compareWithEtcd } from "./compare.ts";
import { benchIdle } from "./idle.ts";
import { benchInProcess } from "./in_process.ts";
import { operationNames } from "./load.ts";
import { benchServers } from "./servers.ts";
import { header, legend, line } from "./table.ts";

const usage = `Figures of the store, on the disk of $BENCH_DIR or else the temporary directory.

bun run bench store [--seconds S]               in one process, without gRPC
bun run bench store --against etcd [OPTIONS]    beside etcd, through gRPC: about nine minutes
  --members 1,3                                 sizes of the clusters
  --clients 1,16,128,1000
  --operations put,get,range,txn,watch
  --rounds 3  --seconds 1.5                     of each side in turn, for each load
  --processes 2                                 that the clients are spread over
  --through all|leader                          which members the clients talk to
  --no-in-process                               without the same loads in Wherry's own process
  --json
bun run bench store --idle [OPTIONS]            what members cost while nobody asks for anything, beside etcd
  --members 1,3  --minutes 3  --json
bun run bench store --servers [OPTIONS]         memory of whole API servers at rest: on the store in them, and on etcd
  --members 1,3  --json`;

const { values } = parseArgs({
  options: {
    against: { type: "string" },
    idle: { type: "boolean", default: false },
    servers: { type: "boolean", default: false },
    minutes: { type: "string", default: "3" },
    members: { type: "string", default: "1,3" },
    clients: { type: "string", default: "1,16,128,1000" },
    operations: { type: "string", default: operationNames.join(",") },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "1.5" },
    processes: { type: "string", default: "2" },
    through: { type: "string", default: "all" },
    "no-in-process": { type: "boolean", default: false },
    json: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
const numbers = (text: string) => text.split(",").map(Number);

if (values.help) console.log(usage);
else if (values.idle) await benchIdle(numbers(values.members), Number(values.minutes), values.json);
else if (values.servers) await benchServers(numbers(values.members), values.json);
else if (values.against === undefined) await benchInProcess(Number(values.seconds));
else if (values.against === "etcd") {
  if (!values.json) console.log(header());
  const asked = values.operations.split(",");
  const comparison = await compareWithEtcd(
    {
      members: numbers(values.members),
      clients: numbers(values.clients),
      operations: operationNames.filter((name) => asked.includes(name)),
      rounds: Number(values.rounds),
      seconds: Number(values.seconds),
      keys: 10_000,
      warmUpSeconds: 0.5,
      processes: Number(values.processes),
      through: values.through === "leader" ? "leader" : "all",
      inProcess: !values["no-in-process"],
    },
    (entry) => {
      if (!values.json) console.log(line(entry));
    },
  );
  console.log(values.json ? JSON.stringify({ bench: "store against etcd", ...comparison }) : legend);
} else {
  console.error(`bench store: there is nothing to compare with "${values.against}"; --against etcd`);
  process.exit(2);
}
