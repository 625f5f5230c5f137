import type { Peer } from "../../env/http.ts";
import type { ApiCore, Identity } from "../core.ts";
import type { ResourcePath } from "./request_info.ts";

/** Per-request state. The routes fill it in, and metrics, logs and auditing read it. */
export interface RequestContext {
  readonly peer: Peer;
  readonly url: URL;
  /** The ID in the Audit-ID response header, the audit log and the server log. */
  readonly id: string;
  /** When the request was received, in monotonic milliseconds. */
  readonly receivedAtMs: number;
  /** The user that an in-process request runs as. Such a request has no credentials and skips authentication. */
  inProcessIdentity?: Identity;
  /** When authentication finished. */
  authenticatedAtMs?: number;
  /** When flow control admitted the request. Absent if the request was exempt. */
  admittedAtMs?: number;
  /** The UIDs of the FlowSchema and the priority level that admitted the request. */
  flowControlUids?: { readonly flowSchemaUid: string; readonly priorityLevelUid: string };
  /** The effective user, after impersonation. */
  identity?: Identity;
  /** The parsed path, if it has the form of a resource path. */
  readonly parsedPath: ResourcePath | undefined;
  /**
   * The same as `parsedPath`, but set only once the resource type is known to exist. Metric labels come from this
   * field, so that a client cannot create arbitrary label values by requesting made-up paths.
   */
  servedPath?: ResourcePath;
  /** True for a long-running request, such as a watch, a log or a proxied request. It has no timeout. */
  readonly isStream: boolean;
  /** True if a 504 has been sent. The handler's eventual response is discarded. */
  isTimedOut?: boolean;
  /**
   * A wrapper around the server's ApiCore that records the request and response objects. Set only if the request is
   * audited.
   */
  auditedCore?: ApiCore;
}
