import { expect, test } from "bun:test";
import { createServer } from "node:net";
import { join } from "node:path";
import { NetnsDialer } from "./netns_dialer.ts";

const main = join(import.meta.dir, "../../../main.ts");
const neverAborted = new AbortController().signal;

test("the namespace helper process forwards concurrent connections to a loopback listener, and supports half-close", async () => {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    let request = "";
    socket.on("data", (bytes) => {
      request += bytes.toString();
    });
    socket.on("end", () => socket.end(`heard ${request}`));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  const port = address !== null && typeof address === "object" ? address.port : 0;
  // "inner-door" is the internal subcommand that runs the namespace helper.
  const dialer = new NetnsDialer({ executable: process.execPath, args: [main, "inner-door"] });
  try {
    const exchange = async (text: string) => {
      const connection = await dialer.connect(process.pid, port, neverAborted);
      await connection.write(new TextEncoder().encode(text));
      connection.end();
      let reply = "";
      for await (const bytes of connection.input) reply += new TextDecoder().decode(bytes);
      return reply;
    };
    expect(await Promise.all([exchange("one"), exchange("two")])).toEqual(["heard one", "heard two"]);
  } finally {
    server.close();
  }
  await expect(dialer.connect(process.pid, port, neverAborted)).rejects.toThrow(
    `dial tcp 127.0.0.1:${port}: connect: connection refused`,
  );
});
