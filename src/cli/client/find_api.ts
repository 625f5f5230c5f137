/** Finds the API from a link or a job's secret, without a kubeconfig. */
import { ConnectionFailed } from "../../client/rest/errors.ts";
import { type ApiLocation, caFingerprintOf } from "../../cluster/access/codes.ts";
import { abortAfter } from "../../env/clock.ts";
import { readBodyText } from "../../env/http.ts";
import type { CliEnv, GlobalFlags } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { connectionFailure } from "./connection_errors.ts";
import type { ClusterAccess } from "./kubeconfig.ts";

const timeoutMs = 10_000;
const maxCertificateBytes = 64 * 1024;

/**
 * Returns the first address that has the expected CA's certificate. Nothing secret is sent here. The certificate is
 * public, so only the later connections, which it verifies, prove that the server is the right one.
 */
export async function findApi(
  { clock, httpClient }: CliEnv,
  { server: givenServer }: GlobalFlags,
  { addresses, caFingerprint }: ApiLocation,
): Promise<ClusterAccess> {
  if (givenServer?.startsWith("https://") === false)
    throw new UsageError(`--server ${givenServer} must be a URL such as https://192.0.2.7:6443`);
  const servers = givenServer ? [givenServer.replace(/\/+$/, "")] : addresses.map((address) => `https://${address}`);
  const timeout = abortAfter(clock, timeoutMs);
  const found = new AbortController();
  const signal = AbortSignal.any([timeout.signal, found.signal]);
  const ask = async (server: string): Promise<ClusterAccess> => {
    const access = { server, tls: { insecureSkipVerify: true }, token: undefined, namespace: undefined };
    const caPem = await httpClient
      .fetch(`${server}/cacerts`, { tls: access.tls, signal })
      .then(({ body }) => readBodyText(body, maxCertificateBytes))
      .catch((error: unknown) => Promise.reject(connectionFailure(access, signal.aborted ? "timed out" : error)));
    if (caFingerprintOf(caPem) !== caFingerprint)
      throw new Error(`${server} does not have the certificate that the invitation names`);
    // Every server's certificate has this name, whereas it may lack the address of a router in front of it.
    return { ...access, tls: { caPem, serverName: "kubernetes" } };
  };
  try {
    return await Promise.any(servers.map(ask));
  } catch (error) {
    const reasons = error instanceof AggregateError ? error.errors.map(({ message }: Error) => `  ${message}`) : [];
    throw new ConnectionFailed(
      `error: cannot reach the server of this invitation. If it has another address, add --server https://HOST:6443\n${reasons.join("\n")}`,
    );
  } finally {
    found.abort();
    timeout.cancel();
  }
}
