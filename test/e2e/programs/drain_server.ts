/**
 * An HTTP server that shuts down gracefully: after SIGTERM it still responds, asks clients to close their keep-alive
 * connections, and exits when the last one closes. It responds with $REVISION.
 */
import { createServer } from "node:http";

let draining = false;
let connections = 0;
const revision = process.env.REVISION ?? "none";

const server = createServer((_, response) => {
  if (draining) response.setHeader("connection", "close");
  response.end(`${revision}\n`);
});
server.on("connection", (socket) => {
  connections++;
  socket.on("close", () => {
    connections--;
    if (draining && connections === 0) process.exit(0);
  });
});
server.listen(8000, "0.0.0.0");
process.on("SIGTERM", () => {
  draining = true;
  if (connections === 0) process.exit(0);
});
