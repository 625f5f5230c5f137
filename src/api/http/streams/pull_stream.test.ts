import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { type ClientHttp2Session, type ClientHttp2Stream, connect } from "node:http2";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { z } from "zod";
import { pullStream } from "./pull_stream.ts";

const deno = join(import.meta.dirname, `../../../../node_modules/@deno/linux-${process.arch}-glibc/deno`);
const Address = z.object({ port: z.int(), ca: z.string() });
/**
 * The server's state for one response: the number of lines produced, the number of `release` calls, and whether the
 * response has finished.
 */
const State = z.object({ produced: z.int(), released: z.int(), isWritten: z.boolean() }).partial();
type State = z.infer<typeof State>;

test("each read pulls exactly one value from the source, even if several reads are pending", async () => {
  let produced = 0;
  const source = { next: async () => ({ value: produced++ }) };
  const reader = pullStream({ source, encode: (number) => Uint8Array.of(number), release: () => {} }).getReader();
  const nextTick = () => new Promise((resolve) => setImmediate(resolve));
  await nextTick();
  expect(produced).toBe(0);
  const results = await Promise.all([reader.read(), reader.read(), reader.read()]);
  await nextTick();
  expect([results.map(({ value }) => value?.[0]), produced]).toEqual([[0, 1, 2], 3]);
  await reader.cancel();
  await nextTick();
  expect(produced).toBe(3);
});

describe.each([
  ["Bun", process.execPath, []],
  ["Deno", deno, ["run", "--allow-all"]],
])("over HTTP/2 on %s", (_, runtime, flags) => {
  let server: ChildProcessWithoutNullStreams;
  let address: z.infer<typeof Address>;
  const sessions: ClientHttp2Session[] = [];
  let controlSession: ClientHttp2Session;

  function openSession(): ClientHttp2Session {
    const session = connect(`https://127.0.0.1:${address.port}`, { ca: address.ca });
    sessions.push(session);
    return session;
  }

  beforeAll(async () => {
    const env = { DENO_NO_UPDATE_CHECK: "1" };
    server = spawn(runtime, [...flags, join(import.meta.dirname, "testdata/lines_server.ts")], { env });
    address = Address.parse(JSON.parse(String(await once(server.stdout, "data"))));
    controlSession = openSession();
  }, 60_000);
  afterAll(() => {
    for (const session of sessions) session.destroy();
    server.kill();
  });

  const get = (path: string, session = openSession()): ClientHttp2Stream =>
    session.request({ ":path": path }).on("error", () => {});
  const stateOf = async (name: string) => State.parse(JSON.parse(await text(get(`/state/${name}`, controlSession))));
  async function pollStateUntil(name: string, condition: (now: State, before: State) => boolean): Promise<State> {
    for (let before = await stateOf(name); ;) {
      const now = await stateOf(name);
      if (condition(now, before)) return now;
      before = now;
    }
  }
  const waitUntilStalled = (name: string) =>
    pollStateUntil(name, ({ produced = 0 }, before) => produced > 0 && produced === before.produced);
  const waitUntilFinished = (name: string) =>
    pollStateUntil(name, ({ isWritten, released }) => isWritten === true && released !== 0);

  // A "direct" body is the pullStream itself. A "piped" body passes through a TransformStream first.
  describe.each(["direct", "piped"])("a %s body", (mode) => {
    test("pauses while the client does not read, and then arrives complete and in order", async () => {
      const name = `slow-${mode}`;
      const count = 10_000;
      const response = get(`/lines/${name}?${mode}&count=${count}&after=end`);
      expect((await waitUntilStalled(name)).produced).toBeLessThan(count / 4);
      const numbers = (await text(response)).trimEnd().split("\n").map(Number);
      expect(numbers).toEqual(Array.from({ length: count }, (_, number) => number));
      expect(await waitUntilFinished(name)).toEqual({ produced: count, released: 1, isWritten: true });
    });

    test.each([
      ["an idle source", 1],
      ["a slow client", 10_000],
    ])("releases its source if the response is cancelled while waiting for %s", async (_, count) => {
      for (const cancelMethod of ["reset", "disconnect", "abort"]) {
        const name = `${cancelMethod}-${mode}-${count}`;
        const session = openSession();
        const response = get(`/lines/${name}?${mode}&count=${count}`, session);
        await waitUntilStalled(name);
        if (cancelMethod === "reset") response.destroy();
        else if (cancelMethod === "disconnect") session.destroy();
        else await text(get(`/abort/${name}`, controlSession));
        const { released, produced } = await waitUntilFinished(name);
        expect(released).toBe(1);
        expect(produced).toBeLessThan(2500);
      }
    });

    test("resets its stream if the source fails", async () => {
      const response = get(`/lines/failing-${mode}?${mode}&count=1&after=fail`).resume();
      expect(String(await once(response, "error"))).toContain("INTERNAL_ERROR");
      expect((await waitUntilFinished(`failing-${mode}`)).released).toBe(1);
    });
  });
});
