import { expect, test } from "bun:test";
import type { Cli } from "../cli.ts";
import { serveTools } from "./server.ts";

test("the server ends with its input, and fails if that cannot be read", async () => {
  const serve = (next: () => Promise<IteratorResult<Uint8Array>>) => {
    const terminal = { input: () => ({ [Symbol.asyncIterator]: () => ({ next }) }) };
    // Without a disk, the check for an admin finds no kubeconfig.
    const cli = { env: { terminal, environment: {} }, flags: { kubeconfig: "/absent" } } as unknown as Cli;
    return serveTools(cli, { all: [], forPerson: [] });
  };
  await serve(async () => ({ done: true, value: undefined }));
  await expect(serve(() => Promise.reject(new Error("EBADF")))).rejects.toThrow("cannot read standard input: EBADF");
});
