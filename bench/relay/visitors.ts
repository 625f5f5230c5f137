/** A process of visitors. It runs each load that `main.ts` sends to it, against one port of the public host. */
import { z } from "zod";
import { serveCommands } from "../child.ts";
import { median } from "../stats.ts";
import { answerBytes } from "./app.ts";

/** The relay limits the connections of one address, so the idle ones go to several. Each is its own source too. */
export const publicAddresses = [9, 10, 11, 12, 13].map((host) => `203.0.113.${host}`);
export const idleCount = 5000;

export const Load = z.enum(["download", "tenDownloads", "smallRequests", "newConnections", "openIdle", "closeIdle"]);
const Command = z.object({ load: Load, port: z.int(), seconds: z.number() });
type Command = z.infer<typeof Command>;

const answerTimeoutMs = 20_000;

class Visitor {
  receivedBytes = 0;
  #socket: Bun.Socket | undefined;
  #onChange = () => {};
  #isClosed = false;

  static async connect(port: number, hostname = publicAddresses[0] ?? ""): Promise<Visitor> {
    const visitor = new Visitor();
    const data = (_: unknown, chunk: Buffer) => {
      visitor.receivedBytes += chunk.length;
      visitor.#onChange();
    };
    const close = () => {
      visitor.#isClosed = true;
      visitor.#onChange();
    };
    visitor.#socket = await Bun.connect({ hostname, port, socket: { data, close } });
    return visitor;
  }

  /** Resolves when the whole answer has arrived. */
  ask(): Promise<void> {
    const expectedBytes = this.receivedBytes + answerBytes;
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const timeout = setTimeout(() => reject(new Error("no answer")), answerTimeoutMs);
    this.#onChange = () => {
      if (this.receivedBytes >= expectedBytes) resolve();
      else if (this.#isClosed) reject(new Error("the connection was closed"));
    };
    this.#socket?.write("?");
    this.#onChange();
    return promise.finally(() => clearTimeout(timeout));
  }

  download(): this {
    this.#socket?.write("?");
    return this;
  }

  close(): void {
    this.#socket?.terminate();
  }
}

/** Lets TCP's windows grow before a measurement. */
const warmUpMs = 2000;

async function medianMsOf(seconds: number, work: () => Promise<void>): Promise<number> {
  const timesMs: number[] = [];
  for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs; await Bun.sleep(20)) {
    const startMs = performance.now();
    await work();
    timesMs.push(performance.now() - startMs);
  }
  return median(timesMs);
}

async function megabytesPerSecond({ port, seconds }: Command): Promise<number> {
  const visitor = (await Visitor.connect(port)).download();
  await Bun.sleep(warmUpMs);
  const startBytes = visitor.receivedBytes;
  const startMs = performance.now();
  await Bun.sleep(seconds * 1000);
  visitor.close();
  return (visitor.receivedBytes - startBytes) / 1000 / (performance.now() - startMs);
}

async function tenDownloads({ port, seconds }: Command): Promise<number> {
  const downloads = await Promise.all(Array.from({ length: 10 }, async () => (await Visitor.connect(port)).download()));
  await Bun.sleep(warmUpMs + seconds * 1000);
  for (const visitor of downloads) visitor.close();
  return downloads.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0) / 1000 / (warmUpMs + seconds * 1000);
}

async function latencyOfSmallRequests({ port, seconds }: Command): Promise<number> {
  const visitor = await Visitor.connect(port);
  await visitor.ask();
  await Bun.sleep(warmUpMs);
  return medianMsOf(seconds, () => visitor.ask()).finally(() => visitor.close());
}

const latencyOfNewConnections = ({ port, seconds }: Command) =>
  medianMsOf(seconds, async () => {
    const visitor = await Visitor.connect(port);
    await visitor.ask().finally(() => visitor.close());
  });

const idle: Visitor[] = [];

/** Calls `work` for `count` indexes, 100 at a time, and returns how many have succeeded. */
async function countSuccesses(count: number, work: (index: number) => Promise<unknown> | undefined): Promise<number> {
  let successes = 0;
  for (let start = 0; start < count; start += 100) {
    const batch = Array.from({ length: Math.min(100, count - start) }, (_, offset) => work(start + offset));
    successes += (await Promise.allSettled(batch)).filter(({ status }) => status === "fulfilled").length;
  }
  return successes;
}

const openIdle = ({ port }: Command) =>
  countSuccesses(idleCount, async (index) => {
    const visitor = await Visitor.connect(port, publicAddresses[index % publicAddresses.length]);
    idle.push(visitor);
    await visitor.ask();
  });

/** Returns how many of the idle connections still answer. */
async function closeIdle(): Promise<number> {
  const answers = await countSuccesses(idle.length, (index) => idle[index]?.ask());
  for (const visitor of idle.splice(0)) visitor.close();
  return answers;
}

const loads = {
  download: megabytesPerSecond,
  tenDownloads,
  smallRequests: latencyOfSmallRequests,
  newConnections: latencyOfNewConnections,
  openIdle,
  closeIdle,
};

if (import.meta.main)
  await serveCommands(async (input) => {
    const command = Command.parse(input);
    return { value: await loads[command.load](command) };
  });
