import { expect, test } from "bun:test";
import { sleep } from "../../env/clock.ts";
import { realClock } from "../../env/real/clock.ts";
import type { CliEnv } from "../cli.ts";
import { runCaptured } from "./captured_command.ts";

test("an interruption lets a command finish its writes, and then stops it without running its cleanup", async () => {
  const requests: { readonly url: string; readonly signal: AbortSignal | null | undefined }[] = [];
  const httpClient: CliEnv["httpClient"] = {
    async fetch(url, { signal } = {}) {
      requests.push({ url, signal });
      if (url.endsWith("/watch")) await sleep(realClock, 60_000, signal ?? undefined);
      return new Response();
    },
  };
  const interrupt = new AbortController();
  const lines = [] as string[];
  const outer = { clock: realClock, httpClient } as CliEnv;
  const command = async ({ httpClient, terminal, onInterrupt }: CliEnv) => {
    const send = (path: string) => httpClient.fetch(`https://server.test${path}`);
    onInterrupt?.(
      () => [],
      () => send("/last-write"),
    );
    await terminal.write("one\nunfinished");
    const watching = send("/watch");
    interrupt.abort();
    await watching.finally(() => send("/cleanup"));
  };
  const ending = await runCaptured(outer, interrupt.signal, ({ text }) => lines.push(text), command);
  await sleep(realClock, 0);
  expect(ending).toBeUndefined();
  expect(lines).toEqual(["one", "unfinished"]);
  expect(requests.map(({ url, signal }) => [new URL(url).pathname, signal?.aborted])).toEqual([
    ["/watch", true],
    ["/last-write", true],
  ]);
});
