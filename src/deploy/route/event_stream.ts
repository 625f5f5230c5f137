import type { Clock, Timer } from "../../env/clock.ts";
import type { ApplyEvent } from "./protocol.ts";

/** Proxies close connections that are idle for long, and a dependency can take minutes. */
const keepAliveMs = 15_000;

/** Streams the events of `work` as lines of JSON. `work` never waits for the client, and goes on if it disconnects. */
export function eventStream(
  clock: Clock,
  work: (send: (event: ApplyEvent) => void) => Promise<void>,
): ReadableStream<Uint8Array> {
  let isOpen = true;
  let timer: Timer | undefined;
  const close = () => {
    isOpen = false;
    timer?.cancel();
  };
  return new ReadableStream<Uint8Array>({
    start(controller) {
      const write = (line: string) => {
        if (!isOpen) return;
        controller.enqueue(new TextEncoder().encode(`${line}\n`));
        timer?.cancel();
        timer = clock.schedule(keepAliveMs, () => write(""));
      };
      const finish = () => {
        if (isOpen) controller.close();
        close();
      };
      write("");
      work((event) => write(JSON.stringify(event))).then(finish, finish);
    },
    cancel: close,
  });
}
