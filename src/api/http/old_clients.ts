/**
 * Refuses the writes of a Wherry client that is older than the oldest permitted peer. The client converts a project
 * into objects, and an old one would drop the settings that it does not know. This is no access control.
 */
import { upgradePath } from "../../cluster/upgrade/status.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { isTooOldPeer, oldestPeerRelease } from "../../lib/peers/oldest_peer.ts";
import { releaseOf } from "../../lib/version.ts";
import { loginPath } from "../../wherry_api/access/routes.ts";

const permittedPaths = [loginPath, "/console/code", upgradePath];
const reviewPath = /^\/apis\/(authentication|authorization)\.k8s\.io\//;
const nodeOperationPath = /^\/wherry\/v1\/nodes\/[^/]+\/volumes\/([^/]+)$/;
/** Every node operation is a POST. These change nothing. */
const readingOperations = new Set([
  "backup-survey",
  "check-node",
  "convert-room",
  "directory-inspect",
  "health",
  "image-describe",
  "replica-status",
  "replica-volumes",
  "snapshot-list",
  "trash-list",
  "trash-locate",
  "volume-room",
  "volume-sizes",
  "volume-use",
  "wal-list",
]);

function isPermitted({ pathname, searchParams }: URL): boolean {
  if (permittedPaths.some((path) => pathname === path || pathname.startsWith(`${path}/`))) return true;
  if (pathname.startsWith("/api")) return reviewPath.test(pathname) || searchParams.get("dryRun") === "All";
  return readingOperations.has(nodeOperationPath.exec(pathname)?.[1] ?? "");
}

/** Throws a 400 error, which no client retries or takes for a conflict. */
export function refuseOldClientWrite({ method, headers }: Request, url: URL, serverVersion: string): void {
  if (method === "GET" || method === "HEAD") return;
  const version = /^wherry\/(\S+)/.exec(headers.get("user-agent") ?? "")?.[1];
  if (!isTooOldPeer(version) || isPermitted(url)) return;
  throw new StatusError(
    400,
    "VersionTooOld",
    `this client (Wherry ${version}) is too old to change anything on a server of ${releaseOf(serverVersion)}, which needs ` +
      `${oldestPeerRelease} or later. Set URL to the directory of that release's files, and install its client: ` +
      'curl -fsSL "$URL/install.sh" | sh -s -- --from "$URL" --client',
  );
}
