/** Calls the relay's routes. */
import { StatusError } from "../../kinds/meta/status_error.ts";
import { type RelayInfo, type RelayRecord, relayPath } from "../../wherry_api/networking/relay.ts";
import {
  ChangeResult,
  type Entries,
  noRelayProblem,
  type PublishedChange,
  relayPublishedPath,
} from "../../wherry_api/networking/relay_change.ts";
import type { Cli } from "../cli.ts";
import { withFailure } from "../errors.ts";
import { showNotices, warningOf } from "../output/events.ts";

export type RelayInUse = RelayInfo & { readonly relay: RelayRecord };

export async function callRelayApi(
  cli: Cli,
  method: "GET" | "POST" | "DELETE",
  path: string,
  body?: object,
): Promise<RelayInfo> {
  const { api } = await cli.session();
  try {
    const info = ChangeResult.parse(await api.json({ method, path, body }));
    for (const server of info.unconfirmedServers ?? []) await warnOfUnconfirmed(cli, server);
    return info;
  } catch (error) {
    if (error instanceof StatusError && error.code === 403)
      throw withFailure(
        new Error("only an administrator of the cluster may manage the relay and what passes through it"),
        {
          code: "Forbidden",
        },
      );
    if (error instanceof StatusError && error.code === 404)
      throw new Error("the cluster's version of Wherry has no relay. To get one, first run: wherry upgrade");
    if (error instanceof StatusError && error.code === 422)
      throw withFailure(new Error(error.message), { code: "Invalid" });
    throw error;
  }
}

function warnOfUnconfirmed(cli: Cli, server: string): Promise<void> {
  return showNotices(
    cli,
    warningOf`WithdrawalUnconfirmed: the server ${server} did not confirm the withdrawal. The relay enforces it once another server has told it, but a compromised relay could still reach ${server}. To be sure, start Wherry there, reconnect it to the cluster, or turn it off`,
  );
}

/** Call this before any change. */
export async function requireRelay(cli: Cli): Promise<RelayInUse> {
  const info = await callRelayApi(cli, "GET", relayPath);
  if (info.relay === undefined)
    throw withFailure(new Error(`nothing was changed, because ${noRelayProblem}`), { code: "Invalid" });
  return { ...info, relay: info.relay };
}

export const changePublished = (cli: Cli, change: PublishedChange): Promise<RelayInfo> =>
  callRelayApi(cli, "POST", relayPublishedPath, change);

export const describeEntries = ({ domains, ports }: Entries): string =>
  [...domains, ...ports.map((port) => `port ${port}`)].join(", ");

export const isEmpty = ({ domains, ports }: Entries): boolean => domains.length + ports.length === 0;

export const without = (entries: Entries, others: Entries): Entries => ({
  domains: entries.domains.filter((one) => !others.domains.includes(one)),
  ports: entries.ports.filter((one) => !others.ports.includes(one)),
});

export const pausedNotice =
  "this cluster was restored from a backup, so it does not dial the relay. If it replaces the original, run: wherry backup adopt";
