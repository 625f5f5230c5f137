import { expect, test } from "bun:test";
import { join } from "node:path";
import { readBody } from "./body.ts";
import { parseYaml } from "./yaml_body.ts";

function request(body: string, contentLength: string): Request {
  const bytes = new ReadableStream<Uint8Array>({
    start(controller) {
      controller.enqueue(new TextEncoder().encode(body));
      controller.close();
    },
  });
  return new Request("https://host/", { method: "POST", headers: { "content-length": contentLength }, body: bytes });
}

test("a truncated body is rejected, even if the received part is valid YAML", async () => {
  await expect(readBody(request("data:\n  a: b\n", "100"))).rejects.toMatchObject({
    code: 400,
    message: "the request body is truncated: received 13 bytes, but Content-Length is 100; send it again",
  });
  expect(await readBody(request("data:\n  a: b\n", "13"))).toHaveLength(13);
});

test("JSON sent as YAML is parsed as JSON, and duplicate keys are reported", () => {
  expect(parseYaml('{"a": {"b": 1,\n "b": 2}, "yes": "no"}')).toEqual({
    value: { a: { b: 2 }, yes: "no" },
    problems: ['line 2: key "b" already set in map'],
  });
  // Invalid JSON may still be valid YAML.
  expect(parseYaml("{a: b}").value).toEqual({ a: "b" });
});

/**
 * The RSS growth in megabytes while reading `size` one-byte chunks. Runs in a child process, because garbage from other
 * tests would distort the measurement.
 */
async function rssGrowthMegabytes(size: number): Promise<number> {
  const read = async (path: string, size: number) => {
    const { readBody } = await import(path);
    let sent = 0;
    const pull = (controller: ReadableStreamDefaultController<Uint8Array>) => {
      for (let index = 0; index < 1000; index++) controller.enqueue(Uint8Array.of(sent++ % 251));
      if (sent === size) controller.close();
    };
    const init = { method: "POST", body: new ReadableStream({ pull }), duplex: "half" } as const;
    const before = process.memoryUsage.rss();
    const body: Uint8Array = await readBody(new Request("https://a/", init));
    if (body.length !== size || !body.every((byte, at) => byte === at % 251)) throw new Error("another body was read");
    console.log((process.memoryUsage.rss() - before) >> 20);
  };
  const call = `(${read})(${JSON.stringify(join(import.meta.dirname, "body.ts"))}, ${size})`;
  const child = Bun.spawn([process.execPath, "-e", call], { stdout: "pipe", stderr: "inherit" });
  expect(await child.exited).toBe(0);
  return Number(await new Response(child.stdout).text());
}

test("a body in one-byte chunks uses memory proportional to its length", async () => {
  expect(await rssGrowthMegabytes(2_000_000)).toBeLessThan(100);
}, 120_000);
