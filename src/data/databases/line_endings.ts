/** Undoes the conversion of a dump's line endings to CRLF, which has also changed its values and function bodies. */
import { peek } from "../../protocols/compression.ts";
import type { Chunks } from "./container.ts";

/** pg_dump ends every line with LF. Other programs may write CRLF between statements, and leave values unchanged. */
const convertedHeader = /--\r\n-- PostgreSQL database (cluster )?dump\r\n/;
/** An editor or a script may have added lines before the header. */
const headBytes = 4096;

export async function* withOriginalLineEndings(dump: Chunks): Chunks {
  const { head, chunks } = await peek(dump, headBytes);
  if (!convertedHeader.test(head.toString("latin1"))) return yield* chunks;
  let held = "";
  for await (const chunk of chunks) {
    const text = held + Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length).toString("latin1");
    held = text.endsWith("\r") ? "\r" : "";
    yield Buffer.from(text.slice(0, text.length - held.length).replaceAll("\r\n", "\n"), "latin1");
  }
  yield Buffer.from(held);
}
