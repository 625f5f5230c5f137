import type { Clock } from "../../../../env/clock.ts";
import type { Log } from "../../../../env/log.ts";
import type { HttpAccessFilter } from "../../../../ingress/http_access.ts";
import type { HttpHeaderChange } from "../../../../ingress/http_state.ts";
import type { LiveRoute } from "../live_route.ts";
import { errorPage, type OwnAnswer } from "../pages.ts";
import type { Client, ClientRequest } from "../parties.ts";
import { headerValue, type Match } from "../route_table.ts";
import { Passwords, signInPage } from "./basic_auth.ts";
import { isWithin } from "./sources.ts";

export interface AccessRequest {
  readonly client: Client;
  readonly request: ClientRequest;
  readonly match: Match<LiveRoute>;
}

export interface AccessVerdict {
  /** If present, the request is denied and the client gets this response. */
  readonly denial?: OwnAnswer;
  readonly requestChange?: HttpHeaderChange;
  readonly responseChange?: HttpHeaderChange;
  /** Called once, when the request is over. */
  readonly release?: () => void;
}

export interface AccessControlOptions {
  readonly clock: Clock;
  readonly log: Log;
}

const allowed: AccessVerdict = {};

/** Runs the access filters of all routes. One instance lives as long as the engine. */
export class AccessControl {
  readonly #passwords = new Passwords();
  readonly options: AccessControlOptions;

  constructor(options: AccessControlOptions) {
    this.options = options;
  }

  /** Never rejects. */
  check(filter: HttpAccessFilter, { client, request }: AccessRequest): AccessVerdict | Promise<AccessVerdict> {
    if (filter.type === "sources")
      return isWithin(client.address(), filter.allowed) ? allowed : { denial: errorPage(403) };
    const admitted = this.#passwords.admits(filter, headerValue(request.headers, "authorization"));
    const verdict = (isAdmitted: boolean) => (isAdmitted ? allowed : { denial: signInPage(filter.realm) });
    return typeof admitted === "boolean" ? verdict(admitted) : admitted.then(verdict);
  }
}
