import { abortAfter, type Clock } from "../../env/clock.ts";
import type { Dialer } from "../../node/host.ts";

/** How long to wait for a response. A live host on the cluster's network responds within a few milliseconds. */
const probeTimeoutMs = 500;

/**
 * Returns true if a host does not respond at all, for example after it has lost power or its network. Returns false if
 * the host accepts or refuses the connection. A refusal means that the Wherry process is down, but the host and its
 * pods are still running.
 */
export async function isHostUnreachable(
  { dialer, clock }: { readonly dialer: Pick<Dialer, "connect">; readonly clock: Clock },
  address: string,
  port: number,
): Promise<boolean> {
  const timeout = abortAfter(clock, probeTimeoutMs);
  try {
    (await dialer.connect(address, port, timeout.signal)).close();
    return false;
  } catch (error) {
    return timeout.signal.aborted || (error instanceof Error && /no route to host|host is down/i.test(error.message));
  } finally {
    timeout.cancel();
  }
}
