/**
 * The two apps at home. One answers each request with a kilobyte, and the other with an endless download. Each is a
 * process of its own, so that only the tunnel makes one wait for the other.
 */
import { z } from "zod";

export const apps = ["small", "download"] as const;
export type App = (typeof apps)[number];
export const answerBytes = 1024;

/** The app's port, if the first app has `firstPort`. */
export const portOf = (app: App, firstPort = 9000): number => firstPort + apps.indexOf(app);

function serve(app: App): void {
  const answer = Buffer.alloc(answerBytes);
  const piece = Buffer.alloc(256 * 1024);
  // One piece for each turn of the event loop, so that the downloads take turns.
  const fill = (socket: Bun.Socket) => {
    if (socket.write(piece) === piece.length) setImmediate(fill, socket);
  };
  const socket =
    app === "download" ? { data: fill, drain: fill } : { data: (one: Bun.Socket) => void one.write(answer) };
  Bun.listen({ hostname: "127.0.0.1", port: portOf(app), socket });
  console.log("ready");
}

if (import.meta.main) serve(z.enum(apps).parse(process.argv[2]));
