import { expect, test } from "bun:test";
import { simulate } from "../../../sim/simulation.ts";
import { BodyReader } from "./body_reader.ts";

const post = (body: string | ReadableStream<Uint8Array>) => new Request("https://n1/", { method: "POST", body });

test("stalled requests time out, and do not block others", () =>
  simulate(1, async ({ clock }) => {
    const reader = new BodyReader(clock);
    const stalled = Array.from({ length: 50 }, () => reader.read(post(new ReadableStream()), () => {}).catch(String));
    const chunks: Uint8Array[] = [];
    // The stalled requests occupy all of the reader's buffers. Without a buffer, `read` still passes this body to the
    // callback, but returns undefined instead of the text.
    expect(await reader.read(post("push"), (chunk) => chunks.push(chunk))).toBeUndefined();
    expect(String(Buffer.concat(chunks))).toBe("push");
    for (const error of await clock.complete(Promise.all(stalled), 11_000)) expect(error).toContain("within 10 s");
    expect(await reader.read(post("push"), () => {})).toBe("push");
  }));

test("a large body is not retained, and an endless one is rejected", () =>
  simulate(1, async ({ clock }) => {
    const reader = new BodyReader(clock);
    expect(await reader.read(post("x".repeat(200_000)), () => {})).toBeUndefined();
    const endless = new ReadableStream<Uint8Array>({ pull: (stream) => stream.enqueue(new Uint8Array(1 << 20)) });
    expect(await reader.read(post(endless), () => {}).catch(String)).toContain("larger than 25 MiB");
  }));
