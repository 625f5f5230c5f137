import { describeError } from "../../../../env/log.ts";
import type { HttpAccessFilter, SatisfyAny } from "../../../../ingress/http_access.ts";
import { signInRedirect, stripIdentityHeaders } from "./auth_headers.ts";
import { Passwords } from "./basic_auth.ts";
import { ClientCertificates } from "./client_certificates.ts";
import { ForwardAuthenticator, type ForwardAuthOptions } from "./forward_auth.ts";
import { RateLimits } from "./rate_limits.ts";
import { RequestVariables } from "./request_variables.ts";
import { isWithin } from "./sources.ts";
import { type AccessRequest, type AccessVerdict, allowed, denied } from "./verdict.ts";

export type { AccessVerdict };
export type AccessControlOptions = ForwardAuthOptions;

/**
 * Runs the access filters of all routes. One instance lives as long as the ingress proxy, so its caches and counters
 * survive configuration updates.
 */
export class AccessControl {
  readonly #options: AccessControlOptions;
  readonly #passwords: Passwords;
  readonly #forwardAuth: ForwardAuthenticator;
  readonly #rateLimits: RateLimits;
  readonly #certificates = new ClientCertificates();

  constructor(options: AccessControlOptions) {
    this.#options = options;
    this.#passwords = new Passwords(options.clock);
    this.#forwardAuth = new ForwardAuthenticator(options);
    this.#rateLimits = new RateLimits(options.clock);
  }

  /** Runs one filter on a request. Never throws: an unexpected error denies the request with 500. */
  check(filter: HttpAccessFilter, access: AccessRequest): AccessVerdict | Promise<AccessVerdict> {
    try {
      const verdict = this.#run(filter, access);
      return verdict instanceof Promise ? verdict.catch((error) => this.#denyOnError(filter, error)) : verdict;
    } catch (error) {
      return this.#denyOnError(filter, error);
    }
  }

  #denyOnError({ type }: HttpAccessFilter, error: unknown): AccessVerdict {
    this.#options.log.error("an access filter failed, so the request gets 500", { type, error: describeError(error) });
    return denied(500);
  }

  #run(filter: HttpAccessFilter, access: AccessRequest): AccessVerdict | Promise<AccessVerdict> {
    const { client, request } = access;
    switch (filter.type) {
      case "sources":
        return isWithin(client.address(), filter.allowed) ? allowed : denied(403);
      case "deniedSources":
        return isWithin(client.address(), filter.denied) ? denied(403) : allowed;
      case "basicAuth":
        return this.#passwords.check(filter, access);
      case "forwardAuth":
        return this.#forwardAuth.check(filter, access, this.#certificates.headers(access));
      case "satisfyAny":
        return this.#satisfyAny(filter, access);
      case "rateLimit":
        // Exempt the proxy's own authentication subrequests. Otherwise, a rate limit on the authentication service's
        // Ingress would throttle every application that uses the service.
        return this.#forwardAuth.isSubrequest(request) ? allowed : this.#rateLimits.check(filter, client.address());
      case "clientCertificate":
        return this.#certificates.check(filter, access);
    }
  }

  /**
   * Admits the request if any check passes. Like nginx, checks the source IP, then the password, then the
   * authentication service. If all checks fail, 401 takes precedence over 403.
   */
  async #satisfyAny(filter: SatisfyAny, access: AccessRequest): Promise<AccessVerdict> {
    const { basicAuth, allowed: allowedSources = [], denied: deniedSources = [] } = filter;
    const service = "subrequest" in filter ? filter : undefined;
    // Whichever check admits the request, strip the password and any client-supplied identity headers.
    const headersToRemove = [
      ...(basicAuth === undefined ? [] : ["authorization"]),
      ...((service && stripIdentityHeaders(service.subrequest, access.request).remove) ?? []),
    ];
    const admitVerdict = { requestChange: { remove: headersToRemove } };
    const address = access.client.address();
    if (isWithin(address, allowedSources) && !isWithin(address, deniedSources)) return admitVerdict;
    const passwordVerdict = basicAuth === undefined ? denied(403) : await this.#passwords.check(basicAuth, access);
    if (passwordVerdict.denial === undefined) return admitVerdict;
    if (service === undefined) return passwordVerdict;
    const serviceVerdict = await this.#forwardAuth.check(service, access, this.#certificates.headers(access));
    if (serviceVerdict.denial === undefined)
      return { ...serviceVerdict, requestChange: { ...serviceVerdict.requestChange, remove: headersToRemove } };
    if (basicAuth === undefined || ![401, 403].includes(serviceVerdict.denial.status)) return serviceVerdict;
    const { signInUrl } = service.subrequest;
    return signInUrl === undefined ? passwordVerdict : signInRedirect(signInUrl, new RequestVariables(access));
  }
}
