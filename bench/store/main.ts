/** The store benchmark: `bun run bench store --help`. */
import { parseArgs } from "node:util";
import { compareWithEtcd } from "./compare.ts";
import { benchIdle } from "./idle.ts";
import { benchInProcess } from "./in_process.ts";
import { operationNames } from "./load.ts";
import { benchServers } from "./servers.ts";
import { header, legend, line } from "./table.ts";

const usage = `Usage: bun run bench store [--seconds S]             Measure the store in process, without gRPC
       bun run bench store --against etcd [OPTIONS]  Compare it with etcd over gRPC (about nine minutes)
       bun run bench store --idle [OPTIONS]          Compare the resource use of idle members with etcd's
       bun run bench store --servers [OPTIONS]       Compare the memory of idle API servers on the store and on etcd

Data is written to $BENCH_DIR (default: the temporary directory).

Options:
  --members LIST        Cluster sizes (default: 1,3)
  --minutes M           Duration of --idle (default: 3)
  --json                Print JSON

With --against etcd:
  --clients LIST        Numbers of concurrent clients (default: 1,16,128,1000)
  --operations LIST     Any of put, get, range, txn and watch (default: all)
  --rounds N            Alternating rounds for each load (default: 3)
  --seconds S           Duration of a round (default: 1.5)
  --processes N         Client processes (default: 2)
  --through all|leader  The members that clients connect to (default: all)
  --no-in-process       Skip the in-process measurements`;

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
  const selected = values.operations.split(",");
  const comparison = await compareWithEtcd(
    {
      members: numbers(values.members),
      clients: numbers(values.clients),
      operations: operationNames.filter((name) => selected.includes(name)),
      rounds: Number(values.rounds),
      seconds: Number(values.seconds),
      keys: 10_000,
      warmUpSeconds: 0.5,
      settleSeconds: 12,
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
  console.error(`bench store: cannot compare with "${values.against}"; use --against etcd`);
  process.exit(2);
}
