/** Handles the changes that close the command's own connection, because it passes the relay. */
import { ConnectionFailed, RequestTimedOut } from "../../client/rest/errors.ts";
import { RelayInfo, relayPath } from "../../wherry_api/networking/relay.ts";
import { relayApiPort } from "../../wherry_api/networking/relay_ports.ts";
import type { Cli } from "../cli.ts";

const recheckTimeoutMs = 3000;

/** Returns whether this computer reaches the API through the relay, and warns if it does. */
export async function warnIfConnectedThroughRelay(cli: Cli, { relay, published }: RelayInfo): Promise<boolean> {
  if (relay === undefined || !published.isApiPublished) return false;
  const { hostname, port } = new URL((await cli.session()).api.server);
  if (Number(port) !== relayApiPort) return false;
  const host = hostname.replace(/^\[|\]$/g, "");
  const isRelay = (address: string) => address === relay.address || relay.ips.includes(address);
  if (!isRelay(host) && !(await cli.env.resolveHost?.(host).catch(() => []))?.some(isRelay)) return false;
  await cli.warn("warning: this computer reaches the cluster through the relay, and will lose that connection");
  return true;
}

/** Returns false if the answer to `change` was lost with the connection, and tells the user how to check the result. */
export async function isConfirmed(cli: Cli, endsConnection: boolean, change: Promise<unknown>): Promise<boolean> {
  try {
    await change;
    return true;
  } catch (error) {
    const isConnectionLost = error instanceof ConnectionFailed && !(error instanceof RequestTimedOut);
    if (!endsConnection || !isConnectionLost || (await isApiStillPublished(cli))) throw error;
    await cli.print("The connection through the relay ended, as expected, so this computer cannot confirm the result");
    await cli.print("To check it, run on a server at home: wherry relay status");
    return false;
  }
}

/** If the cluster still answers that the API is published, the connection broke for another reason. */
async function isApiStillPublished(cli: Cli): Promise<boolean> {
  const { api } = await cli.session();
  const timeout = new AbortController();
  const timer = cli.env.clock.schedule(recheckTimeoutMs, () => timeout.abort());
  const answer = await api.json({ method: "GET", path: relayPath }, timeout.signal).catch(() => undefined);
  timer.cancel();
  return answer !== undefined && RelayInfo.parse(answer).published.isApiPublished;
}
