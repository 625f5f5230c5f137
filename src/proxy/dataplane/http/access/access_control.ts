import { describeError } from "../../../../env/log.ts";
import type { HttpAccessFilter, SatisfyAny } from "../../../../ingress/http_access.ts";
import { identityHeaderRemoval, signInRedirect } from "./auth_headers.ts";
import { BasicAuthenticator } from "./basic_auth.ts";
import { ClientCertificateChecker } from "./client_certificates.ts";
import { ForwardAuthenticator, type ForwardAuthOptions } from "./forward_auth.ts";
import { RateLimiter } from "./rate_limits.ts";
import { RequestVariables } from "./request_variables.ts";
import { isInCidrs } from "./sources.ts";
import { type AccessRequest, type AccessVerdict, allowed, denied } from "./verdict.ts";

export type { AccessVerdict };
export type AccessControlOptions = ForwardAuthOptions;

/**
 * Runs the access filters of all routes. One instance lives as long as the ingress proxy, so its caches and counters
 * survive configuration updates.
 */
export class AccessControl {
  readonly #options: AccessControlOptions;
  readonly #basicAuth: BasicAuthenticator;
  readonly #forwardAuth: ForwardAuthenticator;
  readonly #rateLimits: RateLimiter;
  readonly #certificates = new ClientCertificateChecker();

  constructor(options: AccessControlOptions) {
    this.#options = options;
    this.#basicAuth = new BasicAuthenticator(options.clock);
    this.#forwardAuth = new ForwardAuthenticator(options);
    this.#rateLimits = new RateLimiter(options.clock);
  }

  /** Runs one filter on a request. Never throws: an unexpected error denies the request with 500. */
  check(filter: HttpAccessFilter, accessRequest: AccessRequest): AccessVerdict | Promise<AccessVerdict> {
    try {
      const verdict = this.#run(filter, accessRequest);
      return verdict instanceof Promise ? verdict.catch((error) => this.#denyOnError(filter, error)) : verdict;
    } catch (error) {
      return this.#denyOnError(filter, error);
    }
  }

  #denyOnError({ type }: HttpAccessFilter, error: unknown): AccessVerdict {
    this.#options.log.error("an access filter failed, so the request gets 500", { type, error: describeError(error) });
    return denied(500);
  }

  #run(filter: HttpAccessFilter, accessRequest: AccessRequest): AccessVerdict | Promise<AccessVerdict> {
    const { client, request } = accessRequest;
    switch (filter.type) {
      case "sources":
        return isInCidrs(client.address(), filter.allowed) ? allowed : denied(filter.status ?? 403);
      case "deniedSources":
        return isInCidrs(client.address(), filter.denied) ? denied(403) : allowed;
      case "basicAuth":
        return this.#basicAuth.check(filter, accessRequest);
      case "forwardAuth":
        return this.#forwardAuth.check(filter, accessRequest, this.#certificates.headers(accessRequest));
      case "traefikForwardAuth":
        return this.#forwardAuth.checkAsTraefik(filter, accessRequest);
      case "satisfyAny":
        return this.#satisfyAny(filter, accessRequest);
      case "rateLimit":
        // Exempt the proxy's own authentication subrequests. Otherwise, a rate limit on the authentication service's
        // Ingress would throttle every application that uses the service.
        return this.#forwardAuth.isSubrequest(request) ? allowed : this.#rateLimits.check(filter, client.address());
      case "clientCertificate":
        return this.#certificates.check(filter, accessRequest);
    }
  }

  /**
   * Admits the request if any check passes. Like nginx, checks the source IP, then the password, then the
   * authentication service. If all checks fail, 401 takes precedence over 403.
   */
  async #satisfyAny(filter: SatisfyAny, accessRequest: AccessRequest): Promise<AccessVerdict> {
    const { basicAuth, allowed: allowedSources = [], denied: deniedSources = [] } = filter;
    const authService = "subrequest" in filter ? filter : undefined;
    // Whichever check admits the request, strip the password and any client-supplied identity headers.
    const headersToRemove = [
      ...(basicAuth === undefined ? [] : ["authorization"]),
      ...((authService && identityHeaderRemoval(authService.subrequest).remove) ?? []),
    ];
    const admitVerdict = { requestChange: { remove: headersToRemove } };
    const address = accessRequest.client.address();
    if (isInCidrs(address, allowedSources) && !isInCidrs(address, deniedSources)) return admitVerdict;
    const passwordVerdict =
      basicAuth === undefined ? denied(403) : await this.#basicAuth.check(basicAuth, accessRequest);
    if (passwordVerdict.denial === undefined) return admitVerdict;
    if (authService === undefined) return passwordVerdict;
    const serviceVerdict = await this.#forwardAuth.check(
      authService,
      accessRequest,
      this.#certificates.headers(accessRequest),
    );
    if (serviceVerdict.denial === undefined)
      return { ...serviceVerdict, requestChange: { ...serviceVerdict.requestChange, remove: headersToRemove } };
    if (basicAuth === undefined || ![401, 403].includes(serviceVerdict.denial.status)) return serviceVerdict;
    const { signInUrl } = authService.subrequest;
    return signInUrl === undefined ? passwordVerdict : signInRedirect(signInUrl, new RequestVariables(accessRequest));
  }
}
