import type { Peer } from "../../env/http.ts";
import type { ApiCore, Identity } from "../core.ts";
import type { ResourcePath } from "./request_info.ts";

/** What travels with a request through the routes, and is known of it afterwards. */
export interface RequestContext {
  readonly peer: Peer;
  readonly url: URL;
  /** In the header Audit-ID of the answer, in the audit log and in the server's own. */
  readonly id: string;
  /** Milliseconds, monotonic. */
  readonly receivedMs: number;
  /** Set for a request from this process, which has no credentials. */
  authenticated?: Identity;
  /** When it was known who asks. */
  authenticatedMs?: number;
  /** When a seat was free for it; absent where it needed none. */
  admittedMs?: number;
  /** uids of the FlowSchema and the priority level by which it was let in. */
  flow?: { readonly flowSchema: string; readonly priorityLevel: string };
  /** Who asks, and whom he speaks for where that is another one. */
  identity?: Identity;
  /** What the path names, if it is that of a resource. */
  readonly asked: ResourcePath | undefined;
  /** The same, once it turned out that there is such a resource. */
  path?: ResourcePath;
  /** A watch, a followed log, a proxied request: may take as long as it likes. */
  readonly isStream: boolean;
  /** It was answered with 504: what still comes of it is for nobody. */
  isLate?: boolean;
  /** In place of the server's: notes what goes in and comes out, for the audit log. */
  core?: ApiCore;
}
