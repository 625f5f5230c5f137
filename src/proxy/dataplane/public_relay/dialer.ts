import { describeError } from "../../../env/log.ts";
import { controlServerName } from "../../../relay/protocol/messages.ts";
import type { RelayState } from "../../relay_state.ts";
import type { EndpointAddress } from "../../state.ts";
import { type SocketProvider, unpinnedKeyProblem, type Wire } from "../http/transport/wire.ts";

export interface DialerOptions {
  readonly sockets: SocketProvider;
  /** Returns no address if the lookup fails. */
  readonly resolve: (host: string) => Promise<readonly string[]>;
  /** The relay's port 443. Only tests use another. */
  readonly port: number;
  opened(wire: Wire, relay: EndpointAddress): void;
  failed(problem: string): void;
}

const maxAttemptTicks = 8;

/**
 * Dials the control link. Attempts overlap: a slow one gets its time, while a new one notices within a tick that the
 * network is back. They take the relay's addresses in turn, and the first to succeed ends the others.
 */
export class Dialer {
  readonly #options: DialerOptions;
  readonly #attempts = new Set<{ ticks: number; readonly problem: () => string; cancel(): void }>();
  #attemptCount = 0;

  constructor(options: DialerOptions) {
    this.#options = options;
  }

  dial({ address: host, relayKey }: RelayState): void {
    const { sockets, resolve, port } = this.#options;
    const turn = this.#attemptCount++;
    let address: string | undefined;
    const unresolved = `cannot resolve ${host}, the relay's name. Check its DNS record, and this server's network`;
    const unreachable = (cause: string) =>
      `cannot reach the relay at port ${port} of ${address}: ${cause}. Check this server's network, and that the relay is running`;
    const attempt = {
      ticks: 0,
      problem: () => (address === undefined ? unresolved : unreachable("no answer")),
      cancel() {},
    };
    const fail = (problem: string) => {
      if (this.#attempts.delete(attempt)) this.#options.failed(problem);
    };
    this.#attempts.add(attempt);
    void resolve(host).then((addresses) => {
      address = addresses[turn % addresses.length];
      if (address === undefined || !this.#attempts.has(attempt)) return fail(unresolved);
      const relay = { address, port };
      const tls = { serverName: controlServerName, protocols: [], pinnedKey: relayKey };
      attempt.cancel = sockets.connect(
        { ...relay, tls },
        {
          opened: (wire) => {
            this.#attempts.delete(attempt);
            this.cancel();
            this.#options.opened(wire, relay);
          },
          failed: (error) =>
            fail(
              error.message === unpinnedKeyProblem
                ? `the host at ${address} does not have the relay's key. If the relay was reinstalled, run "wherry setup USER@HOST --role relay"`
                : unreachable(describeError(error)),
            ),
        },
      ).cancel;
    });
  }

  tick(): void {
    for (const attempt of this.#attempts) {
      if (++attempt.ticks <= maxAttemptTicks) continue;
      this.#attempts.delete(attempt);
      attempt.cancel();
      this.#options.failed(attempt.problem());
    }
  }

  cancel(): void {
    for (const attempt of this.#attempts) attempt.cancel();
    this.#attempts.clear();
    this.#attemptCount = 0;
  }
}
