import { expect, test } from "bun:test";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { realTcpServer } from "./tcp_server.ts";

test("a client that has half-closed its connection still gets the answer", async () => {
  const { port } = await realTcpServer.listen("127.0.0.1", 0, async (connection) => {
    const request = Buffer.concat(await Array.fromAsync(connection.input));
    await connection.write(Buffer.from(`${request.length} bytes`));
    connection.end();
  });
  expect(await text(connect({ host: "127.0.0.1", port, allowHalfOpen: true }).end("abc"))).toBe("3 bytes");
});
