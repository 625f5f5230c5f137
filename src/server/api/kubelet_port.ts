/** Serves the kubelet port for monitoring, with the API server's certificate and authentication. */

import { createAuthenticator } from "../../api/http/authentication.ts";
import { createKubeletHandler } from "../../api/http/kubelet_handler.ts";
import type { Env } from "../../env/env.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { Config } from "../config/config.ts";
import type { Lifecycle } from "../lifecycle.ts";
import { kubeletPortOf, listenWhenFree } from "../node/optional_port.ts";
import { type ApiPortOptions, loadCertificate, runCertificateRenewal } from "./api_port.ts";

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
  const handler = createKubeletHandler({
    nodeName: config.nodeName,
    authenticate: createAuthenticator(core.authentication.tokens),
    async isAllowed(attributes) {
      await core.authorizer.loading;
      return core.authorizer.decide(attributes).allowed;
    },
    kubelet,
  });
  let certificatePem = "";
  const tls = async () => {
    const certificate = await loadCertificate(options, config, env);
    certificatePem = certificate.certificatePem;
    return { ...certificate, clientCaPem: ca.certificatePem };
  };
  const listener = await listenWhenFree({ ...kubeletPortOf(config), tls, handler }, env, lifecycle);
  if (listener) await runCertificateRenewal(listener, certificatePem, options, config, env, lifecycle.stopSignal);
}
