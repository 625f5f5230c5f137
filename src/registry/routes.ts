/** The registry of all HTTP routes that Wherry serves. `scripts/tidy.ts` rejects any route that is not listed here. */

/**
 * The identities that can call a route with the default roles. The access matrix test, which calls every route as every
 * kind of identity, checks that no others can.
 */
export type Callers =
  "anyone" | "signed-in" | "users" | "join-token" | "nodes" | "agents" | "peers" | "servers" | "builders" | "admins";

export interface Route {
  /**
   * The port that serves the route: the API port or the kubelet port. Kubelet routes are also reachable through
   * `/api/v1/nodes/NAME/proxy`.
   */
  readonly listener: "api" | "kubelet";
  readonly method: string;
  /** `:name` matches one segment, and a trailing `*` matches the rest. */
  readonly path: string;
  readonly callers: Callers;
  /** The permission or credential that is checked. */
  readonly requires: string;
  readonly effect: string;
  /** True if Kubernetes defines the route. */
  readonly isStandard: boolean;
}

type Row = readonly [route: string, callers: Callers, requires: string, effect: string];

const routesFor = (listener: Route["listener"], origin: "Wherry" | "Kubernetes", rows: readonly Row[]): Route[] =>
  rows.map(([route, callers, requires, effect]) => {
    const [method = "", path = ""] = route.split(" ");
    return { listener, method, path, callers, requires, effect, isStandard: origin === "Kubernetes" };
  });

const createBackups = "`create` on `backups.wherry`";
const callerRights = "The caller's rights for each object";
const changeSource = "`update` and `create` on `sources.wherry`";
const agentCertificate = "An agent's certificate";
const signature = "Another server's signature of this request";
const personSession = "The console session of an invited person";
const execInPods = "`create` on `pods/exec` in the namespace";
const manageRelay = "`update` on Secrets in `kube-system`";
const getOnUrl = "`get` on the URL";
const nodeProxy = "`get` on `nodes/proxy`";

// biome-ignore format: one line for each route
export const routes: readonly Route[] = [
  ...routesFor("api", "Wherry", [
    ["GET /cacerts", "anyone", "Nothing", "Returns the cluster CA's certificate"],
    ["GET /console", "anyone", "Nothing", "Redirects to `/console/`"],
    ["GET /console/", "anyone", "Nothing", "Returns the console's page, which has no cluster data"],
    ["GET /console/:file", "anyone", "Nothing", "Returns a script or a style sheet of the console"],
    ["POST /console/code", "anyone", "A valid token", "Returns a one-time sign-in code for that token"],
    ["POST /console/session", "anyone", "A valid token, code, invitation or passkey", "Starts a console session, and uses up the code or the invitation"],
    ["POST /console/invitation", "anyone", "An invitation", "Returns whom it invites to what, and uses nothing up"],
    ["POST /console/challenge", "anyone", "Nothing", "Returns a challenge for signing in with a passkey"],
    ["GET /console/passkeys", "anyone", personSession, "Lists the person's passkeys"],
    ["POST /console/passkeys/challenge", "anyone", personSession, "Returns a challenge for registering a passkey"],
    ["POST /console/passkeys", "anyone", personSession, "Registers a passkey"],
    ["DELETE /console/passkeys", "anyone", personSession, "Removes the passkey `?id`, and ends the person's other sessions"],
    ["DELETE /console/session", "anyone", "Nothing", "Ends the browser's session"],
    ["GET /console/oidc", "anyone", "Nothing", "Redirects to the OIDC provider"],
    ["GET /console/oidc/callback", "anyone", "The provider's code", "Starts a console session"],

    ["POST /wherry/v1/join", "join-token", "A join token for the member's role", "Adds a server or a witness. A server receives the cluster's keys. With `?prepare`, it adds nothing and returns the shared flags, and a single server may move to the private address that was called"],
    ["POST /wherry/v1/agent/join", "join-token", "A join token for agents", "Adds an agent, and returns its certificate"],
    ["GET /wherry/v1/agent/tunnel", "agents", agentCertificate, "Opens the agent's tunnel"],
    ["POST /wherry/v1/agent/sync", "agents", agentCertificate, "Returns the agent's settings"],
    ["POST /wherry/v1/agent/certificate", "agents", agentCertificate, "Renews the agent's certificate"],
    ["POST /wherry/v1/agent/volumes", "agents", agentCertificate, "Calls another node about a volume that the agent holds, replicates or receives"],
    ["GET /wherry/v1/agent/pods", "agents", agentCertificate, "Lists the labels, IPs and ports of all pods, for NetworkPolicies"],
    ["POST /wherry/v1/agent/images", "agents", agentCertificate, "Returns those of the agent's images that a workload names, which the agent does not remove"],
    ["GET /wherry/v1/image", "nodes", "A server, or an agent with a pod that uses the image", "Downloads an image from this server"],

    ["GET /wherry/v1/logs", "users", "`get` on `pods/log`", "Searches the past output and requests of a namespace's apps"],
    ["GET /wherry/v1/history", "signed-in", "`list` on `events`; log lines need `get` on `pods/log`", "Returns a namespace's past events, or its incidents"],
    ["GET /wherry/v1/traffic", "signed-in", "`list` on `pods`, for each namespace shown", "Returns the connections between pods"],
    ["GET /wherry/v1/app-series", "signed-in", "`list` on `pods`", "Returns an app's requests, errors, latency and usage over up to 90 days"],
    ["GET /wherry/v1/timeseries", "signed-in", "`list` on `pods`", "Returns a namespace's usage over 24 hours"],
    ["GET /wherry/v1/course", "signed-in", "`list` on `pods`", "The deprecated name of `timeseries`"],
    ["GET /wherry/v1/forecast", "nodes", "`list` on `nodes`; certificates need `list` on `secrets`", "Returns when disks fill up and certificates expire"],
    ["GET /wherry/v1/outlook", "nodes", "As for `forecast`", "The deprecated name of `forecast`"],
    ["GET /wherry/v1/closed-routes", "nodes", "Read access to every object that the routes depend on", "Lists the Ingresses that return 503"],
    ["GET /wherry/v1/domain-checks", "signed-in", "`list` on `ingresses`, and on each kind of route shown", "Sends a GET to the pods behind each domain, and returns the status codes"],
    ["GET /wherry/v1/path-answers", "signed-in", "`get` on `pods/log`", "Returns how pods have answered visitors, by method and path pattern"],
    ["GET /wherry/v1/port-checks", "signed-in", "`list` on `pods`", "Returns whether pods listen on their ports"],

    ["GET /wherry/v1/survival", "users", "`list` on `nodes`, `pods`, `persistentvolumes` and `ingresses`", "Returns whether each app survives the loss of a server"],
    ["POST /wherry/v1/holds", "users", "`patch` on `deployments` and `services` in the namespace", "Holds the requests to Services while a Deployment's pods are swapped"],
    ["POST /wherry/v1/release-backups", "users", "`patch` on `deployments` in the namespace", "Backs up an app's volumes before a deploy, and returns only the backup's name"],
    ["POST /wherry/v1/conversions", "users", "`patch` on `persistentvolumeclaims` in the namespace, and `delete` on `pods` to convert", "Checks the servers for failover, and converts local volumes to replicated ones"],
    ["GET /wherry/v1/conversions", "users", "`get` on `persistentvolumeclaims` in the namespace", "Reports the progress of a conversion"],
    ["POST /wherry/v1/deploy/inspect", "users", "Nothing", "Parses the uploaded files"],
    ["POST /wherry/v1/deploy/preview", "users", callerRights, "Plans a deploy"],
    ["POST /wherry/v1/deploy/apply", "users", callerRights, "Deploys the uploaded files"],
    ["POST /wherry/v1/deploy/preview-removal", "users", callerRights, "Plans the removal of an app"],
    ["POST /wherry/v1/deploy/remove", "users", callerRights, "Removes an app"],
    ["POST /wherry/v1/deploy/stop", "users", callerRights, "Stops a project"],
    ["POST /wherry/v1/deploy/start", "users", callerRights, "Starts a project"],
    ["POST /wherry/v1/deploy/saved", "users", "`get` on the release's Secret", "Returns an app's saved files"],
    ["POST /wherry/v1/deploy/release-log", "users", "`get` on the release's Secret", "Returns a release's logs"],
    ["POST /wherry/v1/deploy/preview-rollback", "users", callerRights, "Plans a rollback"],
    ["POST /wherry/v1/deploy/rollback", "users", callerRights, "Restores a release"],
    ["POST /wherry/v1/deploy/trial", "users", callerRights, "Judges a release, and rolls it back if it fails"],
    ["POST /wherry/v1/deploy/follow", "users", "The user who started the run", "Streams the progress of a run"],

    ["POST /wherry/v1/databases/inspect", "users", execInPods, "Returns a database's name, size and settings for archiving"],
    ["POST /wherry/v1/databases/catalog", "users", execInPods, "Returns the tables and columns of a service's databases"],
    ["POST /wherry/v1/databases/login", "users", execInPods, "Tries a password at the address of a database's pod"],
    ["POST /wherry/v1/databases/password", "users", `${execInPods}, and the rights to the app's Secrets`, "Sets the passwords of a database's accounts to the app's"],
    ["POST /wherry/v1/databases/dump", "users", execInPods, "Streams a dump of a database"],
    ["POST /wherry/v1/databases/import", "users", `${execInPods}, and the rights to stop the app`, "Loads a dump beside a database"],
    ["POST /wherry/v1/databases/upload", "users", "The user who started the import", "Takes a piece of that dump"],
    ["POST /wherry/v1/databases/swap", "users", `${execInPods}, and the rights to stop the app`, "Replaces a database with a loaded dump"],
    ["POST /wherry/v1/databases/settle", "users", execInPods, "Creates MariaDB's views and triggers after a swap that was cut short"],
    ["POST /wherry/v1/databases/flush", "users", execInPods, "Stores PostgreSQL's write-ahead log up to now"],
    ["POST /wherry/v1/databases/replicate", "users", "The rights to stop the app", "Waits until the standby has the volumes of an upgrade's pod"],

    ["GET /wherry/v1/files/summary", "users", "`list` on pods in each app's namespace", "Names the places with data outside volumes"],
    ["POST /wherry/v1/files/dismiss", "users", callerRights, "Ends the notices about a path, or brings them back"],
    ["POST /wherry/v1/files/fill", "users", execInPods, "Promises a service's files to its new, empty volumes"],
    ["POST /wherry/v1/files/list", "users", execInPods, "Lists an app's files outside volumes, running and saved"],
    ["POST /wherry/v1/files/read", "users", execInPods, "Streams one container's files"],
    ["POST /wherry/v1/files/plan-restore", "users", execInPods, "Lists the saved files that can go into the app's volumes"],
    ["POST /wherry/v1/files/restore", "users", execInPods, "Stops the app's writers, and copies saved files into its volumes"],

    ["POST /wherry/v1/builds/:namespace", "builders", "`create` on `builds.wherry` in the namespace", "Builds an image, and streams its log"],
    ["POST /wherry/v1/builds/:namespace/context", "builders", "The same, as the user who started the build", "Uploads a piece of a build's context"],
    ["POST /wherry/v1/builds/:namespace/lookup", "users", "`create` on `builds.wherry` or on Deployments in the namespace", "Finds the image that was built from the same inputs"],
    ["POST /wherry/v1/builds/:namespace/files", "builders", "`create` on `builds.wherry` in the namespace", "Lists the files that were copied into an image of the namespace"],

    ["GET /wherry/v1/sources", "users", callerRights, "Lists the Git sources"],
    ["POST /wherry/v1/sources", "admins", "`create` on `sources.wherry`", "Adds a Git source, which deploys with the caller's rights"],
    ["GET /wherry/v1/sources/:name", "users", callerRights, "Returns a source, without its credentials"],
    ["PATCH /wherry/v1/sources/:name", "users", callerRights, "Changes a source, or previews that with `dryRun` in the body"],
    ["DELETE /wherry/v1/sources/:name", "users", callerRights, "Removes a source"],
    ["POST /wherry/v1/sources/:name/sync", "users", callerRights, "Polls a source now"],
    ["POST /wherry/v1/sources/:name/rebuild", "users", callerRights, "Polls a source now, and builds its images again"],
    ["POST /wherry/v1/sources/:name/deploy", "users", callerRights, "Polls a source now, with newer images or without a rehearsal"],
    ["GET /wherry/v1/sources/:name/build-log", "users", "`get` on the source; also on Secrets, except for its user", "Returns the log of the running or last build"],
    ["POST /wherry/v1/sources/:name/pause", "users", callerRights, "Pauses a source"],
    ["POST /wherry/v1/sources/:name/resume", "users", callerRights, "Resumes a source"],
    ["POST /wherry/v1/sources/:name/approve", "users", callerRights, "Approves a commit that may lose data"],
    ["POST /wherry/v1/sources/:name/webhook", "users", changeSource, "Enables a source's webhook, and returns or replaces its secret"],
    ["DELETE /wherry/v1/sources/:name/webhook", "users", changeSource, "Disables a source's webhook"],
    ["PUT /wherry/v1/sources/:name/commit-status", "users", changeSource, "Stores a token, with which the servers send commit statuses to a Git provider"],
    ["DELETE /wherry/v1/sources/:name/commit-status", "users", changeSource, "Deletes that token"],
    ["PATCH /wherry/v1/sources/:name/previews", "users", `${changeSource}, and every other right`, "Turns on or changes the previews of a source's branches"],
    ["DELETE /wherry/v1/sources/:name/previews", "users", changeSource, "Turns previews off, and deletes them"],
    ["POST /wherry/v1/webhooks/:name/:key", "anyone", "The key in the URL, and the webhook's signature or secret", "Makes a source poll its repository now"],
    ["POST /wherry/v1/source-inspection", "admins", "`create` on `sources.wherry`", "Reports what a repository would deploy, and stores nothing"],

    ["GET /wherry/v1/apps-domain", "users", "Nothing", "Returns the domain under which apps get automatic names"],
    ["GET /wherry/v1/limit-bounds", "users", "Nothing", "Returns the most cores and memory that one node has"],
    ["GET /wherry/v1/memory-ceilings", "users", "`list` on `pods`", "Returns each node's memory ceiling, and the exempt services of a namespace"],
    ["GET /wherry/v1/templates", "users", "Nothing", "Lists the templates, and returns the files of one"],
    ["POST /wherry/v1/template-repositories", "admins", "Writing Secrets in `kube-system`", "Fetches and stores a Git repository of templates"],
    ["POST /wherry/v1/template-repositories/:name/refresh", "admins", "Writing Secrets in `kube-system`", "Fetches its templates again"],
    ["DELETE /wherry/v1/template-repositories/:name", "admins", "Writing Secrets in `kube-system`", "Removes a repository of templates"],

    ["GET /wherry/v1/app-findings", "users", "`list` on the pods, workloads, Services and Ingresses of the app's namespace", "Returns the findings of `wherry status APP` for the app's page"],
    ["GET /wherry/v1/overview-findings", "admins", "`list` on namespaces, ConfigMaps, Ingresses, their classes, volumes, claims and pods", "Returns the findings about releases, updates, failovers and access control"],
    ["GET /wherry/v1/alerts", "admins", "Reading Secrets in `kube-system`", "Names the receivers of alerts, without their URLs"],
    ["POST /wherry/v1/alerts", "admins", "Writing Secrets in `kube-system`", "Saves alert settings, and sends a test message"],

    ["GET /wherry/v1/relay", "admins", manageRelay, "Returns the relay's record, and what is published through it"],
    ["PUT /wherry/v1/relay", "admins", manageRelay, "Records a relay, which the servers then dial"],
    ["DELETE /wherry/v1/relay", "admins", manageRelay, "Removes the relay, the list of what is published, and the cluster's key for it"],
    ["GET /wherry/v1/relay/check", "admins", manageRelay, "Visits the relay and its domains, and returns each server's link"],
    ["POST /wherry/v1/relay/caa", "admins", manageRelay, "Registers the ACME account, and returns whether a domain's CAA records name it"],
    ["GET /wherry/v1/relay/names", "users", "`list` on `ingresses` in the namespace", "Returns the namespace's relayed domains, and the relay's addresses"],
    ["POST /wherry/v1/relay/key", "admins", manageRelay, "Creates the cluster's key for a relay, and returns the public key"],
    ["POST /wherry/v1/relay/published", "admins", manageRelay, "Publishes or withdraws domains, ports and the API"],
    ["POST /wherry/v1/relay/claim", "admins", manageRelay, "Lets a restored cluster replace the original at the relay"],

    ["GET /wherry/v1/data/volumes", "users", "`list` on claims, for each namespace shown", "Lists volumes with their sizes and backups"],
    ["GET /wherry/v1/data/trash", "users", "`list` on claims, for each namespace shown", "Lists deleted volumes and namespaces"],
    ["GET /wherry/v1/data/jobs", "users", `Nothing; other users' jobs need ${createBackups}`, "Lists the console's backups, restores and undeletes"],
    ["POST /wherry/v1/data/trash/undelete", "admins", "`create` on `volumeoperations.wherry`", "Brings back deleted data"],
    ["POST /wherry/v1/data/trash/purge", "admins", "`create` on `volumeoperations.wherry`", "Permanently deletes data in the trash"],
    ["GET /wherry/v1/data/backups", "admins", createBackups, "Lists the backups and their schedule"],
    ["POST /wherry/v1/data/backups", "admins", createBackups, "Takes a backup"],
    ["PUT /wherry/v1/data/backups/schedule", "admins", createBackups, "Sets the schedule and the destination"],
    ["DELETE /wherry/v1/data/backups/schedule", "admins", createBackups, "Removes the schedule"],
    ["POST /wherry/v1/data/backups/key", "admins", createBackups, "Generates a backup key"],
    ["POST /wherry/v1/data/backups/contents", "admins", createBackups, "Lists what a backup contains"],
    ["POST /wherry/v1/data/backups/files", "admins", createBackups, "Lists the files of a saved volume"],
    ["POST /wherry/v1/data/backups/preview", "admins", createBackups, "Plans a restore"],
    ["POST /wherry/v1/data/backups/restore", "admins", createBackups, "Restores objects and volumes"],

    ["POST /wherry/v1/login", "anyone", "An invitation's link", "Uses the link up, and returns a token for the command line"],
    ["GET /wherry/v1/refused-connections", "users", "`list` on `pods`, and `create` on `accounts.wherry` for the other apps' names", "Returns the connections that apps' limits have refused in the last hour"],
    ["GET /wherry/v1/account", "users", "Nothing", "Returns the caller's name, and the apps of the caller's account"],
    ["GET /wherry/v1/addresses", "users", "Nothing", "Lists the names and addresses of the servers, which a login keeps"],
    ["POST /wherry/v1/account/link", "users", "A person's account", "Returns a link that signs another device in to that account"],
    ["POST /wherry/v1/trash-app", "users", "`delete` on Secrets in the namespace", "Keeps the objects of an app that the caller is removing in the trash"],
    ["POST /wherry/v1/end-access", "users", "`delete` on Secrets in the namespace", "Ends the invitations to apps that the caller is removing"],
    ["GET /wherry/v1/accounts/:name/logins", "users", "That person's account, or `list` on `accounts.wherry`", "Lists the logins and unused links of an account"],
    ["DELETE /wherry/v1/accounts/:name/logins/:id", "users", "That person's account, or `delete` on `accounts.wherry`", "Ends one login, with its commands in containers"],
    ["POST /wherry/v1/owner-login", "admins", "`create` on `accounts.wherry`", "Creates the admin login of a computer for `wherry connect`, or replaces its secret"],
    ["GET /wherry/v1/accounts", "admins", "`list` on `accounts.wherry`", "Lists the invited people and jobs"],
    ["POST /wherry/v1/accounts", "admins", "`create` on `accounts.wherry`", "Invites a person or a job"],
    ["DELETE /wherry/v1/accounts/:name", "admins", "`delete` on `accounts.wherry`", "Revokes all access of a person or a job"],

    ["POST /wherry/v1/forks", "admins", createBackups, "Creates a fork of an app or a namespace, with its data"],
    ["POST /wherry/v1/drills", "admins", createBackups, "Runs restore drills"],
    ["POST /wherry/v1/drills/check", "admins", createBackups, "Runs an app's check command in a rehearsal's fork"],
    ["GET /wherry/v1/backup", "admins", createBackups, "Downloads the store and the cluster's keys"],
    ["POST /wherry/v1/tokens", "admins", "`create` on `tokens.wherry`", "Creates a join token"],
    ["GET /wherry/v1/members", "admins", "`list` on `members.wherry`", "Lists the servers and witnesses"],
    ["GET /wherry/v1/agents", "admins", "`list` on `members.wherry`", "Lists the agents"],
    ["DELETE /wherry/v1/members/:name", "admins", "`delete` on `members.wherry`", "Removes a server, a witness or an agent"],
    ["POST /wherry/v1/encryption-keys", "admins", "`update` on `encryptionkeys.wherry`", "Rotates the encryption key"],
    ["GET /wherry/v1/upgrade", "admins", "`get` on `upgrades.wherry`", "Returns the nodes' versions and the upgrade's progress"],
    ["POST /wherry/v1/upgrade", "admins", "`cluster-admin`", "Replaces the executable on every node"],
    ["PUT /wherry/v1/upgrade/archive", "admins", "`cluster-admin`", "Uploads a release"],
    ["GET /wherry/v1/rpc", "peers", signature, "Opens a stream to a kubelet, or reads the API for a server whose disk is full"],
    ["POST /wherry/v1/rpc", "peers", signature, "Runs a node operation, or creates an object for a server whose disk is full"],
    ["PUT /wherry/v1/rpc", "peers", signature, "Updates an object for a server whose disk is full"],
    ["PATCH /wherry/v1/rpc", "peers", signature, "Patches an object for a server whose disk is full"],
    ["DELETE /wherry/v1/rpc", "peers", signature, "Deletes an object for a server whose disk is full"],
    ["POST /wherry/v1/nodes/:node/volumes/:operation", "servers", "`create` on `volumeoperations.wherry`", "Runs a node operation as root"],
  ]),
  ...routesFor("kubelet", "Wherry", [
    ["GET /wherry/v1/images", "servers", nodeProxy, "Lists the node's images"],
    ["POST /wherry/v1/images", "servers", "`create` on `nodes/proxy`", "Records that the CLI has pulled an image on the node"],
    ["GET /wherry/v1/usage", "servers", nodeProxy, "Returns the usage of the node and its pods"],
    ["GET /wherry/v1/usage-history", "servers", nodeProxy, "Returns their recent usage"],
    ["GET /wherry/v1/usage-course", "servers", nodeProxy, "Returns their usage over 24 hours"],
    ["GET /wherry/v1/traffic", "servers", nodeProxy, "Returns the connections of the node's pods"],
  ]),

  ...routesFor("api", "Kubernetes", [
    ["GET /healthz", "anyone", "Nothing", "Health"],
    ["GET /livez", "anyone", "Nothing", "Liveness"],
    ["GET /readyz", "anyone", "Nothing", "Readiness"],
    ["GET /version", "anyone", "Nothing", "The version"],
    ["GET /healthz/*", "admins", getOnUrl, "One health check"],
    ["GET /livez/*", "admins", getOnUrl, "One liveness check"],
    ["GET /readyz/*", "admins", getOnUrl, "One readiness check"],
    ["GET /", "admins", getOnUrl, "The list of paths"],
    ["GET /metrics", "admins", getOnUrl, "The server's metrics"],
    ["GET /metrics/slis", "admins", getOnUrl, "The results of its health checks, as metrics"],
    ["GET /.well-known/openid-configuration", "users", getOnUrl, "The issuer of ServiceAccount tokens"],
    ["GET /openid/v1/jwks", "users", getOnUrl, "Its public keys"],
    ["GET /api", "signed-in", getOnUrl, "Discovery"],
    ["GET /api/:version", "signed-in", getOnUrl, "Discovery"],
    ["GET /apis", "signed-in", getOnUrl, "Discovery"],
    ["GET /apis/:group", "signed-in", getOnUrl, "Discovery"],
    ["GET /apis/:group/:version", "signed-in", getOnUrl, "Discovery"],
    ["GET /openapi/v2", "signed-in", getOnUrl, "Schemas"],
    ["GET /openapi/v3", "signed-in", getOnUrl, "Schemas"],
    ["GET /openapi/v3/*", "signed-in", getOnUrl, "Schemas"],
  ]),
  ...routesFor("kubelet", "Kubernetes", [
    ["GET /healthz", "servers", "`get` on `nodes/healthz`", "Health"],
    ["GET /configz", "servers", "`get` on `nodes/configz`", "The kubelet's settings"],
    ["GET /pods", "servers", "`get` on `nodes/pods`", "The node's pods"],
    ["GET /runningpods", "servers", "`get` on `nodes/pods`", "The pods that run in Docker"],
    ["GET /stats/summary", "servers", "`get` on `nodes/stats`", "Usage"],
    ["GET /metrics", "servers", "`get` on `nodes/metrics`", "Metrics"],
    ["GET /metrics/cadvisor", "servers", "`get` on `nodes/metrics`", "Metrics"],
    ["GET /metrics/resource", "servers", "`get` on `nodes/metrics`", "Metrics"],
    ["GET /metrics/probes", "servers", "`get` on `nodes/metrics`", "Metrics"],
    ["GET /metrics/slis", "servers", "`get` on `nodes/metrics`", "Metrics"],
  ]),
];

/** A handler that is mounted at a wildcard path and does its own routing below that path. */
export interface Dispatcher {
  /** The pattern that is registered with the router. */
  readonly mount: string;
  readonly file: string;
  /**
   * A regular expression that finds the routes in the source of `file`. It has a named group `path` and, optionally, a
   * group `method`.
   */
  readonly cases: RegExp;
  /** The prefix to add to each matched `path`. */
  readonly prefix: string;
}

export const dispatchers: readonly Dispatcher[] = [
  {
    mount: "/wherry/v1/data/*",
    file: "src/server/console/data/data_service.ts",
    cases: /"(?<method>[A-Z]+) (?<path>\/[^"]*)"/g,
    prefix: "/wherry/v1/data",
  },
  {
    mount: "/wherry/v1/deploy/:action",
    file: "src/server/api/deploy_route.ts",
    cases: /\[\s*"(?<path>[\w-]+)",/g,
    prefix: "/wherry/v1/deploy/",
  },
  {
    mount: "/wherry/v1/databases/:action",
    file: "src/server/databases/route.ts",
    cases: /^ {4}\["(?<path>\w+)", \w+\],$/gm,
    prefix: "/wherry/v1/databases/",
  },
  {
    mount: "/wherry/v1/files/:action",
    file: "src/server/files/route.ts",
    cases: /^ {4}\["(?<path>[\w-]+)", \w+\],$/gm,
    prefix: "/wherry/v1/files/",
  },
  {
    mount: "/wherry/v1/sources/:name/:action",
    file: "src/server/sources/source_routes.ts",
    cases: /action === "(?<path>[\w-]+)"/g,
    prefix: "/wherry/v1/sources/:name/",
  },
];

/**
 * The patterns at which the Kubernetes resource API is mounted. Its routes are not listed here, because the access
 * matrix test checks each kind separately.
 */
const resourceMounts = ["/api/*", "/apis/*"];

/** Normalizes a route pattern for comparison, by removing parameter names and a trailing slash. */
const normalizePattern = (path: string) =>
  path
    .replace(/:\w+\{\.\+\}/, "*")
    .replace(/:\w+/g, ":")
    .replace(/(?<=.)\/$/, "");

/** Whether a router pattern is listed in the registry. If `method` is omitted or "ALL", any method matches. */
export function isListedRoute(pattern: string, method = "ALL"): boolean {
  const pathBeforeOptionalParam = /^(.*)\/:\w+\?$/.exec(pattern)?.[1];
  if (pathBeforeOptionalParam !== undefined)
    return isListedRoute(pathBeforeOptionalParam, method) && isListedRoute(pattern.slice(0, -1), method);
  return (
    resourceMounts.includes(pattern) ||
    dispatchers.some(({ mount }) => normalizePattern(mount) === normalizePattern(pattern)) ||
    routes.some(
      (route) =>
        normalizePattern(route.path) === normalizePattern(pattern) && (method === "ALL" || method === route.method),
    )
  );
}
