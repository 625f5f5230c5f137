import { beforeEach, describe, expect, test } from "bun:test";
import { decode, encode, TRUNCATED_RESPONSE } from "dns-packet";
import { VirtualClock } from "../sim/clock.ts";
import { SeededRandom } from "../sim/random.ts";
import { queryOf } from "./dns.test_support.ts";
import { Forwarder } from "./forwarder.ts";
import { readQuery } from "./message.ts";

/** How a fake server behaves. "refuses" refuses the connection, and "fails" responds with SERVFAIL. */
type Behaviour = "answers" | "silent" | "refuses" | "fails" | "truncates";
const servers = ["192.0.2.1:53", "192.0.2.2:53"];
const [first = "", second = ""] = servers;

describe("Forwarder", () => {
  let clock: VirtualClock;
  let forwarder: Forwarder;
  /** One entry for each upstream query: the time in ms and the server's number, such as "400 2". */
  let upstreamQueries: string[];
  let behaviour: Record<string, Behaviour>;

  beforeEach(() => {
    clock = new VirtualClock();
    upstreamQueries = [];
    behaviour = { [first]: "answers", [second]: "answers" };
    const exchange = async (server: string, query: Uint8Array, transport: "udp" | "tcp"): Promise<Uint8Array> => {
      upstreamQueries.push(`${clock.monotonicMs()} ${server.slice(8, 9)}${transport === "tcp" ? " tcp" : ""}`);
      const serverBehaviour = behaviour[server];
      if (serverBehaviour === "silent") return new Promise(() => {});
      await new Promise<void>((resolve) => clock.schedule(10, resolve));
      if (serverBehaviour === "refuses") throw new Error("connection refused");
      const { id = 0, questions = [] } = decode(Buffer.from(query));
      const flags =
        serverBehaviour === "fails"
          ? 2
          : serverBehaviour === "truncates" && transport === "udp"
            ? TRUNCATED_RESPONSE
            : 0;
      const answers = [{ name: "a.example", type: "A" as const, ttl: 60, data: server.replace(/:.*/, "") }];
      return encode({ type: "response", id, flags, questions, answers: flags === 0 ? answers : [] });
    };
    forwarder = new Forwarder({ exchange, clock, random: new SeededRandom(1) });
  });

  /**
   * Sends the same query from `clientCount` clients at once, and describes the result and the elapsed ms:
   * - "2 after 410": server 2 answered.
   * - "code 2 after 20": the response had error code 2.
   * - "code undefined after 3000": there was no response.
   */
  async function resolveName(name = "a.example", clientCount = 1): Promise<string> {
    const query = readQuery(queryOf(name, "A"));
    if (query === undefined || "code" in query) throw new Error("the query cannot be read");
    const startMs = clock.monotonicMs();
    const pending = Array.from({ length: clientCount }, () => forwarder.forward(name, query, servers));
    const [reply] = await clock.complete(Promise.all(pending), 10_000);
    const [answer] = reply === undefined ? [] : (decode(Buffer.from(reply.bytes)).answers ?? []);
    const source = answer !== undefined && "data" in answer ? String(answer.data).slice(8) : `code ${reply?.code}`;
    return `${source} after ${clock.monotonicMs() - startMs}`;
  }

  test("tries the servers in order and sends identical queries once", async () => {
    expect(await resolveName("a.example", 3)).toBe("1 after 10");
    expect(upstreamQueries).toEqual(["0 1"]);
  });

  test("sends at most 256 concurrent queries", async () => {
    behaviour = { [first]: "silent", [second]: "silent" };
    const query = readQuery(queryOf("a.example", "A"));
    if (query === undefined || "code" in query) throw new Error("the query cannot be read");
    for (let n = 0; n < 256; n++) forwarder.forward(String(n), query, servers);
    expect(await resolveName("one too many")).toBe("code undefined after 0");
    await clock.advance(3000);
    behaviour[first] = "answers";
    expect(await resolveName("one too many")).toBe("1 after 10");
  });

  test("temporarily skips a server that did not respond", async () => {
    behaviour[first] = "silent";
    expect(await resolveName()).toBe("2 after 410");
    expect(await resolveName()).toBe("2 after 10");
    await clock.advance(10_000);
    behaviour[first] = "answers";
    expect(await resolveName()).toBe("1 after 10");
  });

  test("retries soon after a datagram is lost", async () => {
    behaviour = { [first]: "silent", [second]: "silent" };
    clock.schedule(1000, () => {
      behaviour[first] = "answers";
    });
    expect(await resolveName()).toBe("1 after 1210");
    expect(upstreamQueries).toEqual(["0 1", "400 2", "1200 1"]);
  });

  test("moves to the next server immediately on an error, and returns the error if all servers fail", async () => {
    behaviour[first] = "refuses";
    expect(await resolveName()).toBe("2 after 20");
    behaviour[first] = "fails";
    expect(await resolveName()).toBe("2 after 20");
    behaviour[second] = "fails";
    expect(await resolveName()).toBe("code 2 after 20");
  });

  test("repeats a query over TCP if the response is truncated", async () => {
    behaviour[first] = "truncates";
    expect(await resolveName()).toBe("1 after 20");
    expect(upstreamQueries).toEqual(["0 1", "10 1 tcp"]);
  });

  test("gives up after 3 s if all servers are unreachable, and after 0.3 s for later queries", async () => {
    behaviour = { [first]: "silent", [second]: "silent" };
    expect(await resolveName()).toBe("code undefined after 3000");
    expect(await resolveName()).toBe("code undefined after 300");
    behaviour[second] = "answers";
    expect(await resolveName("b.example")).toBe("2 after 10");
    await clock.advance(5000);
    expect(await resolveName()).toBe("2 after 10");
  });
});
