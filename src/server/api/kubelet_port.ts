/** Serves the kubelet port for monitoring, with the API server's certificate and authentication. */

import { createAuthenticator, unauthorizedError } from "../../api/http/authentication.ts";
import { createKubeletHandler } from "../../api/http/kubelet_handler.ts";
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import { isAgent } from "../agent_hub/enrollment.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { type ApiPortOptions, loadCertificate, runCertificateRenewal } from "./api_port.ts";

const retryMs = 30_000;

/**
 * Serves the kubelet port until the server stops. Never throws: if the port is in use, it keeps retrying instead of
 * stopping the server, because only metrics are affected.
 */
export async function serveKubelet(
  options: Pick<ApiPortOptions, "api" | "credentials">,
  kubelet: () => KubeletLink | undefined,
  config: Config,
  env: Env,
  lifecycle: Lifecycle,
): Promise<void> {
  const { core, ca } = options.api;
  const { stopSignal } = lifecycle;
  const authenticate = createAuthenticator(core.authentication.tokens);
  const handler = createKubeletHandler({
    nodeName: config.nodeName,
    authenticate(request, peer) {
      // Reject all agents (worker nodes), which do not need this port. Otherwise an agent that was removed from the
      // cluster would still have access, because this port does not check for removal.
      if (isAgent(peer)) throw unauthorizedError();
      return authenticate(request, peer);
    },
    authorizer: core.authorizer,
    kubelet,
  });
  let hasWarned = false;
  while (!stopSignal.aborted) {
    try {
      const certificate = await loadCertificate(options, config, env);
      const tls = { ...certificate, clientCaPem: ca.certificatePem };
      const listening = await env.http.listen({ address: config.bindAddress, port: config.kubeletPort, tls }, handler);
      lifecycle.closeFirst("kubelet port", () => listening.close(1000));
      await runCertificateRenewal(listening, certificate.certificatePem, options, config, env, stopSignal);
    } catch (error) {
      const { kubeletPort: port } = config;
      if (!hasWarned)
        env.log.warn("cannot serve metrics on the kubelet port; retrying", {
          port,
          error: describeError(error),
        });
      hasWarned = true;
      await sleep(env.clock, retryMs, stopSignal);
    }
  }
}
