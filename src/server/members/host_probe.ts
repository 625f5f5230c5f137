import { abortAfter, type Clock } from "../../env/clock.ts";
import type { Dialer } from "../../node/host.ts";

/** On a network that carries pods' traffic an answer takes a few milliseconds. */
const probeTimeoutMs = 500;

/**
 * Whether a machine does not answer at all: it has lost its power or its network. One whose `wherry up` has ended, or begins anew, refuses the
 * connection at once; its pods go on.
 */
export async function isHostUnreachable(
  { dialer, clock }: { readonly dialer: Pick<Dialer, "connect">; readonly clock: Clock },
  address: string,
  port: number,
): Promise<boolean> {
  const limit = abortAfter(clock, probeTimeoutMs);
  try {
    (await dialer.connect(address, port, limit.signal)).close();
    return false;
  } catch (error) {
    return limit.signal.aborted || (error instanceof Error && /no route to host|host is down/i.test(error.message));
  } finally {
    limit.cancel();
  }
}
