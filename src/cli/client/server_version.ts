/**
 * Tells the client's user if the server is too old or too new. They fit if their versions have the same first two
 * numbers, because the client itself converts a project into objects, and each minor release extends both.
 */
import { abortAfter, type Clock } from "../../env/clock.ts";
import type { HttpClient } from "../../env/http.ts";
import { fieldOf } from "../../lib/record.ts";
import { isOlderRelease, releaseOf, versionHeader, wherryVersionFromKubeletVersion } from "../../lib/version.ts";

const seriesOf = (version: string) => releaseOf(version)?.replace(/\.\d+$/, "");

/** Undefined if the versions fit, or if one of them is unknown. */
export function versionWarning(client: string, server: string): string | undefined {
  const own = seriesOf(client);
  const other = seriesOf(server);
  if (own === undefined || other === undefined || own === other) return undefined;
  const start = (age: string) =>
    `the server (Wherry ${releaseOf(server)}) is too ${age} for this client (${releaseOf(client)}), so commands may fail or deploy differently`;
  return isOlderRelease(server, client)
    ? `${start("old")}. Upgrade the server to ${own}, or use the Wherry of its version`
    : `${start("new")}. Install the client ${other}, as described in: wherry manual client`;
}

/**
 * Checks the first response of the API at `server`. Only a server before 0.6.0, which sends no version, costs another
 * request.
 */
export function withVersionCheck(
  { httpClient, clock, version }: { httpClient: HttpClient; clock: Clock; version: string },
  server: string,
  warn: (text: string) => void,
): HttpClient {
  let isChecked = false;
  const askVersion = async ({ headers = {}, tls = {} }: Parameters<HttpClient["fetch"]>[1] = {}) => {
    const { signal, cancel } = abortAfter(clock, 3000);
    try {
      const response = await httpClient.fetch(`${server}/version`, { headers, tls, signal });
      return wherryVersionFromKubeletVersion(String(fieldOf(await response.json(), "gitVersion")));
    } catch {
      // The command's own requests report a server that does not respond.
      return undefined;
    } finally {
      cancel();
    }
  };
  return {
    async fetch(url, init) {
      const response = await httpClient.fetch(url, init);
      // Without an audit ID, the response is not from the API, but from a proxy or a server that is still starting.
      if (isChecked || !response.headers.has("audit-id")) return response;
      isChecked = true;
      const warning = versionWarning(version, response.headers.get(versionHeader) ?? (await askVersion(init)) ?? "");
      if (warning !== undefined) warn(warning);
      return response;
    },
  };
}
