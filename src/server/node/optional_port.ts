import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import type { HttpHandler, HttpListener, ListenOptions } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";

const retryMs = 30_000;

/** A port that a node can run without. */
export interface OptionalPort extends Pick<ListenOptions, "prefixLength"> {
  /** The flag that sets the port. */
  readonly flag: string;
  readonly purpose: string;
  readonly address: string;
  readonly port: number;
  readonly tls?: () => Promise<NonNullable<ListenOptions["tls"]>>;
  readonly handler: HttpHandler;
}

export const kubeletPortOf = ({ bindAddress, kubeletPort }: Config) => ({
  flag: "--kubelet-port",
  purpose: "metrics on the kubelet port",
  address: bindAddress,
  port: kubeletPort,
});

/** Opens the port as soon as it is free, and logs that. Resolves to undefined if the node stops first. Never throws. */
export async function listenWhenFree(
  { flag, purpose, address, port, tls, prefixLength, handler }: OptionalPort,
  { http, clock, log }: Pick<Env, "http" | "clock" | "log">,
  lifecycle: Lifecycle,
): Promise<HttpListener | undefined> {
  const { stopSignal } = lifecycle;
  for (let attempt = 1; !stopSignal.aborted; attempt++) {
    try {
      const listener = await http.listen({ address, port, prefixLength, ...(tls && { tls: await tls() }) }, handler);
      if (stopSignal.aborted) {
        await listener.close(0);
        break;
      }
      lifecycle.closeFirst(purpose, () => listener.close(1000));
      log.info(`serving ${purpose}`, { address, port: listener.port, flag });
      return listener;
    } catch (error) {
      if (attempt === 1)
        log.warn(`cannot serve ${purpose}; retrying. Free the port, or choose another with ${flag}`, {
          port,
          error: describeError(error),
        });
      await sleep(clock, retryMs, stopSignal);
    }
  }
  return undefined;
}
