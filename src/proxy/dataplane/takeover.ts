import { type Clock, sleep } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import { connectControl } from "./control/client.ts";
import type { ProxyDirectory } from "./directory.ts";

/** A responsive proxy hands over immediately. */
const handoverTimeoutMs = 3000;
const pollMs = 20;

/**
 * A folder that was copied to another disk brings the pid of a proxy that may still run. It answers in the old folder, and gives way as to a newer
 * version: its connections live on. Or it answers nowhere, since that folder is gone: then it is ended.
 */
export async function takeOver(copy: ProxyDirectory, { clock, log }: { readonly clock: Clock; readonly log: Log }) {
  const before = copy.predecessor();
  if (before === undefined) return;
  const { pid, directory } = before;
  log.info("replacing the proxy of the data directory that this one was copied from", {
    pid,
    directory: directory.path,
  });
  const running = await connectControl(directory.socketPath, clock).catch(() => undefined);
  if (running?.hello.pid === pid) {
    const retired = running.request({ type: "retire" }).then(
      () => running.closed.then(() => true),
      () => false,
    );
    if (await Promise.race([retired, sleep(clock, handoverTimeoutMs).then(() => false)])) return;
  }
  running?.close();
  const isThere = () => copy.holder() === pid;
  if (isThere()) process.kill(pid, "SIGTERM");
  const giveUpMs = clock.monotonicMs() + handoverTimeoutMs;
  while (isThere() && clock.monotonicMs() < giveUpMs) await sleep(clock, pollMs);
  if (isThere()) process.kill(pid, "SIGKILL");
}
