import { type Clock, sleep } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import { connectControl } from "./control/client.ts";
import type { ProxyDirectory } from "./directory.ts";

/** How long to wait for the old proxy to hand over or exit. A responsive proxy hands over immediately. */
const handoverTimeoutMs = 3000;
const pollMs = 20;

/**
 * Replaces the proxy of the original data directory, if Wherry was started from a copy of that directory and the old
 * proxy is still running. Otherwise, does nothing.
 *
 * The old proxy is first asked to retire, as in an upgrade: it makes way for the new proxy, but keeps serving its open
 * connections. If the old proxy does not respond, for example because its directory was deleted, it is killed.
 */
export async function takeOverFromOriginalProxy(
  proxyDirectory: ProxyDirectory,
  { clock, log }: { readonly clock: Clock; readonly log: Log },
) {
  const predecessor = proxyDirectory.proxyOfOriginalDirectory();
  if (predecessor === undefined) return;
  const { pid, directory } = predecessor;
  log.info("replacing the proxy of the data directory that this one was copied from", {
    pid,
    directory: directory.path,
  });
  const control = await connectControl(directory.socketPath, clock).catch(() => undefined);
  if (control?.hello.pid === pid) {
    const hasRetired = control.request({ type: "retire" }).then(
      () => control.closed.then(() => true),
      () => false,
    );
    if (await Promise.race([hasRetired, sleep(clock, handoverTimeoutMs).then(() => false)])) return;
  }
  control?.close();
  const isRunning = () => proxyDirectory.lockHolderPid() === pid;
  if (isRunning()) process.kill(pid, "SIGTERM");
  const deadlineMs = clock.monotonicMs() + handoverTimeoutMs;
  while (isRunning() && clock.monotonicMs() < deadlineMs) await sleep(clock, pollMs);
  if (isRunning()) process.kill(pid, "SIGKILL");
}
