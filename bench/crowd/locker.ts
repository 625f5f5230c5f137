/** A child process that locks memory away. It exits when its standard input closes, so it never outlives its parent. */
import { dlopen } from "bun:ffi";
import { z } from "zod";
import { serveCommands } from "../child.ts";

const { mmap, mlock, munmap } = dlopen("libc.so.6", {
  mmap: { args: ["i64", "u64", "i32", "i32", "i32", "i64"], returns: "i64" },
  mlock: { args: ["i64", "u64"], returns: "i32" },
  munmap: { args: ["i64", "u64"], returns: "i32" },
}).symbols;
const [readWrite, privateAnonymous] = [0x3, 0x22];

const blocks: { readonly address: bigint; readonly bytes: number }[] = [];

// A command locks one more block. With a size of 0, it frees the last one.
await serveCommands(async (command) => {
  const { bytes } = z.object({ bytes: z.number() }).parse(command);
  if (bytes === 0) {
    for (const last of blocks.splice(-1)) munmap(last.address, last.bytes);
    return;
  }
  const address = mmap(0, bytes, readWrite, privateAnonymous, -1, 0);
  if (address === -1n || mlock(address, bytes) !== 0)
    throw new Error(`cannot lock ${bytes} more bytes: the benchmark needs root with CAP_IPC_LOCK`);
  blocks.push({ address, bytes });
});
