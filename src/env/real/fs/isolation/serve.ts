import { createInterface } from "node:readline";
import { DiskError } from "../../../disk.ts";
import { describeError } from "../../../log.ts";
import { isolatedObjects } from "./isolate.ts";
import { type Call, decode, encode, type Reply } from "./messages.ts";

/** Runs the parent's calls concurrently, until standard input closes. */
export async function serveFileCalls(): Promise<void> {
  // systemd signals every process of the unit, but the parent still writes to the pool while it stops.
  process.on("SIGTERM", () => {});
  const targets = new Map<Call["target"], unknown>(isolatedObjects);
  const run = async (id: number, { target, method, args }: Call): Promise<Reply> => {
    try {
      const value: unknown = await Object(targets.get(target))[method](...args);
      if (method !== "open") return { value };
      targets.set(id, value);
      return { value: id };
    } catch (error) {
      const { code, path } = Object(error);
      return { error: { message: describeError(error), code, path }, isDiskError: error instanceof DiskError };
    }
  };
  for await (const line of createInterface({ input: process.stdin })) {
    const [id, call] = decode<Call>(line);
    void run(id, call).then((reply) => process.stdout.write(encode(id, reply)));
  }
  // A normal exit could wait for a thread that hangs.
  process.kill(process.pid, "SIGKILL");
}
