import { BrokenPipe, type Terminal } from "../terminal.ts";

function write(stream: NodeJS.WriteStream, text: string | Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.write(text, (error) => {
      if (!error) resolve();
      else if ("code" in error && error.code === "EPIPE")
        reject(new BrokenPipe("broken pipe: the reader closed the output"));
      else reject(error);
    });
  });
}

/** Standard streams of this process. */
export function realTerminal(): Terminal {
  // Ignore error events, because write() already reports failures. Without a listener, the same error would also crash
  // the process.
  const ignore = () => undefined;
  process.stdout.on("error", ignore);
  process.stderr.on("error", ignore);
  return {
    write: (text) => write(process.stdout, text),
    writeError: (text) => write(process.stderr, text),
    outputIsTerminal: process.stdout.isTTY === true,
    errorIsTerminal: process.stderr.isTTY === true,
    inputIsTerminal: process.stdin.isTTY === true,
    async *input() {
      for await (const chunk of process.stdin.iterator({ destroyOnReturn: process.stdin.isTTY !== true }))
        yield typeof chunk === "string" ? new TextEncoder().encode(chunk) : chunk;
    },
    size() {
      const { isTTY, columns, rows } = process.stdout;
      // A serial console reports 0 columns and 0 rows.
      return isTTY === true && columns > 0 && rows > 0 ? { columns, rows } : undefined;
    },
    onResize(callback) {
      process.stdout.on("resize", callback);
      return () => {
        process.stdout.off("resize", callback);
      };
    },
    setRaw(raw) {
      if (process.stdin.isTTY === true) process.stdin.setRawMode(raw);
    },
  };
}
