import { expect, test } from "bun:test";
import type { LogGap } from "../../wherry_api/metrics/logs.ts";
import type { Cli } from "../cli.ts";
import { LogPrinter, printServiceLogs } from "./log_lines.ts";

const target = { name: "shop", namespace: "shop", definition: undefined };
const services = { composeNameOf: (name: string) => name, selected: new Set(["web"]) };
const options = { hasPrefix: false, hasColor: false, hasTimestamps: false };
const fullDisk = (from: number, to: number): LogGap => ({
  reason: "overrun",
  cause: "diskFull",
  node: "n1",
  fromMs: from * 1000,
  toMs: to * 1000,
  message: "the disk was full",
});

function setUp() {
  const server = { seconds: 1000, gaps: [] as LogGap[] };
  const notes: string[] = [];
  const cli = {
    env: { clock: { now: () => server.seconds * 1000, schedule: () => ({ cancel: () => undefined }) } },
    session: async () => ({ api: { json: async () => ({ items: [], metadata: {}, gaps: server.gaps }) } }),
    // The hour depends on the zone, and so may the minute.
    warn: async (text: string) => notes.push(text.replace(/\S+ \d\d:\d\d:/g, ":")),
  } as unknown as Cli;
  return { server, notes, cli };
}

test("plain logs name the periods that were never written, and no other gap", async () => {
  const { server, notes, cli } = setUp();
  server.gaps = [{ reason: "limit", toMs: 1000, message: "deleted" }, fullDisk(970, 1000)];
  await printServiceLogs(cli, target, services as never, { ...options, follows: false });
  expect(notes).toEqual(["note: lines from :10 to :40 may be missing, because the disk was full"]);
});

test("followed logs name each full disk once, however its gap grows", async () => {
  const { server, notes, cli } = setUp();
  const printer = new LogPrinter(cli, target, services, options);
  const earlier = fullDisk(1, 2);
  for (const [seconds, ...gaps] of [
    [1000, earlier, fullDisk(965, 992)],
    [1010, earlier, fullDisk(965, 1000)],
    [1040, earlier, fullDisk(965, 1025)],
    [1200, earlier, fullDisk(965, 1030)],
    [1210, earlier, fullDisk(965, 1030), fullDisk(1207, 1211)],
  ] as [number, ...LogGap[]][]) {
    Object.assign(server, { seconds, gaps });
    await printer.noteGaps({ follows: true });
  }
  expect(notes.map((note) => /lines (.*) may/.exec(note)?.[1])).toEqual(["from :01 to :02", "since :05", "since :07"]);
});
