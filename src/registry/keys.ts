/**
 * The registry of all annotations, labels and other names under `wherry.io`. `scripts/tidy.ts` rejects any name that is
 * not listed here.
 */

/** The least privileged identity that can write a key. Administrators can write all of them. */
export type Writer = "editor" | "node" | "admin" | "root";

/**
 * The widest scope that a key's value can affect. "shared" means a resource that namespaces share: a hostname, a node
 * port or a Compose network.
 */
export type Reach = "object" | "namespace" | "shared" | "node" | "cluster";

export interface Key {
  /** A trailing `*` matches any name. */
  readonly key: string;
  readonly type: "annotation" | "label" | "name" | "container label";
  /**
   * The kinds that can have the key. "Pod" includes pod templates. If `type` is "name", this is the field that holds
   * the name instead.
   */
  readonly on: readonly string[];
  readonly writer: Writer;
  readonly reach: Reach;
  readonly effect: string;
  /**
   * Valid values, used by the property test for tenant isolation. The test replaces {namespace}, {name}, {host},
   * {volume}, {uid} and {node} with values from another namespace.
   */
  readonly examples: readonly string[];
}

type Row = readonly [key: string, reach: Reach, effect: string, ...examples: string[]];

const group = (type: Key["type"], on: string, writer: Writer, rows: readonly Row[]): Key[] =>
  rows.map(([key, reach, effect, ...examples]) => ({ key, type, on: on.split(", "), writer, reach, effect, examples }));

const workloads = "Deployment, StatefulSet, DaemonSet";
/** Commands that the simulator's containers can run. */
const commands = ['["sim","print","rows","exit","0"]', '["sim","exit","1"]', '["sim","sleep","80000000"]'];

// biome-ignore format: one line for each key
export const registeredKeys: readonly Key[] = [
  ...group("annotation", "Ingress", "editor", [
    ["wherry.io/tls", "shared", "Requests a certificate for the Ingress's hosts. On a Secret, marks it as managed", "auto", "internal"],
    ["wherry.io/tls-retry", "object", "Retries a failed certificate order", "1"],
    ["wherry.io/https-redirect", "object", "Redirects HTTP to HTTPS for hosts that have a certificate: `true`, `false`, or a list of `HOST=true`", "true", "false"],
    ["wherry.io/addresses", "object", "Selects the node addresses in the Ingress's status", "one", "all"],
    ["wherry.io/check", "object", "The path that Wherry requests to check the domain, or `off`. Also on an HTTPRoute, and on the Services of an app without a domain", "/healthz", "off"],
    ["wherry.io/request-log", "object", "With `off`, keeps requests out of the request log. Also on a Service, an HTTPRoute, a GRPCRoute or an IngressRoute", "off", "on"],
    ["wherry.io/routers", "object", "Gives the rules the middlewares and priorities of a Compose file's Traefik labels, as JSON", '{"routers":[{"hosts":[],"path":"/","priority":999,"middlewares":[]}]}'],
    ["wherry.io/serve-without", "object", "Serves the Ingress without the listed access controls", "server-snippet,auth-tls-secret"],
  ]),
  ...group("annotation", "Ingress, IngressRoute, Gateway, ListenerSet, HTTPRoute, GRPCRoute, TLSRoute", "editor", [
    ["wherry.io/share-hosts-with", "shared", "Lets other namespaces use the object's hosts, if its namespace owns them", "*", "{namespace}"],
  ]),
  ...group("annotation", "Service", "editor", [
    ["wherry.io/all-addresses", "shared", "Also serves a load balancer's ports on the node's other addresses, such as localhost", "true"],
    ["wherry.io/ipv6", "object", "Publishes the ports on the nodes' IPv6 addresses too: `true`, `false` or `always`. Also on a pod with host ports", "true", "false", "always"],
    ["wherry.io/ipv4-only-ports", "object", "Lists the ports that `wherry.io/ipv6` does not cover", "80/TCP"],
    ["wherry.io/local-ports", "object", "Serves a load balancer's listed ports only at each node's 127.0.0.1", "80/TCP"],
    ["wherry.io/public-ports", "object", "Lists the ports of a Compose service that stay open although they belong to a database or lead around a password. Also on a workload with host ports", "80/TCP"],
    ["wherry.io/bypassed-protections", "object", "Lists the protections of domains that a Compose service's ports led around before Wherry closed such ports. Also on a workload with host ports", "80/TCP:login"],
    ["wherry.io/gateway-metadata", "object", "Lists the labels and annotations that a Gateway's Service got from the Gateway", "team"],
    ["wherry.io/all-ports", "object", "Forwards every port of the cluster IP to the pods", "true"],
    ["wherry.io/serve-unready", "object", "Sends traffic to unready pods while none is ready", "true"],
    ["wherry.io/dns-aliases", "namespace", "Adds DNS names in the Service's namespace", "{name}", "{name}.{namespace}", "{name}.{namespace}.svc.cluster.local", "{host}"],
    ["wherry.io/balance", "object", "Selects the load balancing algorithm", "least-connections"],
    ["wherry.io/max-connections", "object", "Limits the concurrent connections on each node", "1"],
    ["wherry.io/proxy-protocol", "object", "Sends a PROXY protocol header to the pods", "v1", "v2"],
    ["wherry.io/retry-refused", "object", "Tries another pod if one refuses a connection", "true"],
    ["compose.wherry.io/networks", "shared", "Lists the Compose networks in which the Service's names resolve", "default", "shared:{namespace}_default"],
  ]),
  ...group("annotation", "Pod", "editor", [
    ["wherry.io/release-command", "object", "Marks a one-shot service that `compose start` and `restart` do not run again", "true"],
    ["wherry.io/release-timeout", "object", "Sets how long a release command may run", "1h"],
    ["wherry.io/memory-setting", "object", "Names the containers whose memory limit comes from `--memory`, and allows swap", "web"],
    ["wherry.io/backup-pre-command", "object", "Runs a command in the pod before its volumes are saved", ...commands],
    ["wherry.io/backup-post-command", "object", "Runs a command in the pod after its volumes are saved", ...commands],
    ["wherry.io/backup-dump-command", "object", "Runs a command in the pod, and saves its output", ...commands],
    ["wherry.io/drill-command", "object", "Checks the data in a drill or a rehearsal", ...commands],
    ["wherry.io/drill-may-be-empty", "object", "Lets a drill pass although the pod's volumes have become empty", "true"],
    ["wherry.io/backup-container", "object", "Selects the container for those commands", "main"],
    ["wherry.io/backup-command-timeout", "object", "Sets their timeout, up to the administrator's limit", "1s", "24h"],
    ["wherry.io/backup-freeze-limit", "object", "Limits how long a backup pauses the pod", "0", "1h"],
    ["wherry.io/backup-mounts", "object", "Selects the pod's host paths that are saved", "/data", "{volume}"],
    ["wherry.io/backup-skip-mounts", "object", "Selects the pod's host paths that are not saved", "/data", "{volume}"],
    ["compose.wherry.io/settings", "object", "Holds the Compose settings that a pod's spec cannot express, such as a user name", '{"containers":{"main":{"user":"00"}}}'],
    ["compose.wherry.io/files", "object", "Re-creates the pod when its copied files change", "1"],
  ]),
  ...group("annotation", "PersistentVolumeClaim, PersistentVolume", "editor", [
    ["wherry.io/backup", "object", "Leaves the volume out of backups. On a claim, it counts only if the claim is bound", "false"],
  ]),
  ...group("annotation", "PersistentVolumeClaim", "editor", [
    ["compose.wherry.io/unfinished-setup", "object", "Marks the data of a database that exited during its first start", "true"],
    ["wherry.io/failover-after", "object", "Overrides the `failoverAfter` of a replicated volume's class with a duration or `never`. Wherry copies it to the volume, and to the pods of a Compose service", "30s"],
    ["wherry.io/failover-armed", "object", "Shows that a replicated volume would fail over now: `true`, or `sync` if it would keep every confirmed write", "true"],
    ["wherry.io/holder", "object", "Shows the node that holds a replicated volume", "n1"],
    ["wherry.io/standby-obstacle", "object", "Shows why a replicated volume's workloads would not start on its standby", "none"],
  ]),
  ...group("annotation", "Deployment, PersistentVolumeClaim", "editor", [
    ["wherry.io/failover", "namespace", "Marks an app with `--failover`, whose services without data leave a lost node after 30 s", "true"],
  ]),
  ...group("annotation", "Deployment, PersistentVolumeClaim", "editor", [
    ["wherry.io/kept-backup-settings", "object", "Marks an object whose backup settings an invited user's rollback has kept, so that a deploy of the saved files keeps them too", "true"],
  ]),
  ...group("annotation", "Deployment", "editor", [
    ["wherry.io/continuous-backup", "namespace", "Marks a PostgreSQL with `--continuous-backup`, whose log goes to the backup destination", "true"],
  ]),
  ...group("annotation", "Deployment, PersistentVolumeClaim", "editor", [
    ["wherry.io/database-pause", "namespace", "Holds the state of a database's upgrade or import, and marks the claim that an upgrade has created", "{}"],
  ]),
  ...group("annotation", "Service", "editor", [
    ["wherry.io/closed", "object", "Makes the Service's domains answer 503, and its published ports refuse connections, during a database's upgrade or import", "{name}"],
  ]),
  ...group("annotation", "Deployment, Service", "editor", [
    ["wherry.io/sync-writes", "namespace", "Marks an app with `--sync-writes`, whose responses wait for the standby. Wherry copies it to the app's volumes", "true"],
  ]),
  ...group("annotation", "PersistentVolumeClaim, PersistentVolume, Pod", "editor", [
    ["wherry.io/backup-exclude", "object", "Leaves files of the volume, or of the pod's host paths, out of backups", "*"],
  ]),
  ...group("annotation", workloads, "editor", [
    ["compose.wherry.io/depends-on", "namespace", "Lists the services that start first", '{"{name}":"service_healthy"}'],
    ["compose.wherry.io/stopped", "object", "Holds the replicas of a stopped workload", "1"],
    ["compose.wherry.io/last-images", "object", "Holds the images that a stopped workload ran", "{}"],
  ]),
  ...group("annotation", `${workloads}, Pod`, "editor", [
    ["wherry.io/images", "object", "Holds the exact images that a Compose service's tags stand for", "[]"],
  ]),
  ...group("annotation", `${workloads}, CronJob`, "editor", [
    ["wherry.io/files-node", "object", "Sends a restarted service to the node that has its changed files", "n1"],
    ["wherry.io/filled-by-release", "object", "Names the release that has filled the claim with a container's files", "2"],
    ["compose.wherry.io/stopped-for", "object", "Names the one-shot services that a deploy has stopped the workload for", "Job/migrate"],
  ]),
  ...group("annotation", "Pod", "editor", [
    ["compose.wherry.io/replaces", "object", "Names the old pod, until whose end the new pod gets all traffic", "web-0"],
    ["wherry.io/awaited", "namespace", "Lets the namespace's pods skip the wait for their turn after a reboot", "2027-01-01T00:00:00Z"],
  ]),
  ...group("annotation", `${workloads}, Service, Ingress, ConfigMap, Secret, PersistentVolumeClaim`, "editor", [
    ["wherry.io/applied-by", "object", "Lists the sets of manifests that applied the object, whatever its kind", "{name}", "{namespace}/{name}"],
  ]),
  ...group("annotation", "Secret", "editor", [
    ["wherry.io/acme-directory", "object", "Records the CA that issued a certificate", "https://{host}/directory"],
  ]),
  ...group("annotation", "Event", "editor", [
    ["wherry.io/last-lines", "object", "Holds a crashed container's last log lines, for users who may read its log", "text"],
    ["wherry.io/change", "object", "Names who changed which fields of a workload", "{}"],
    ["wherry.io/certificate-hosts", "object", "Lists the hosts that a certificate's event is about", "example.com"],
    ["wherry.io/certificate-relayed", "object", "Marks a certificate's event whose host was published at the relay", "true"],
    ["wherry.io/missing-mount", "object", "Names the bind mount whose missing disk keeps the pod from starting", "{}"],
    ["wherry.io/path-hold", "object", "Describes the hold of a host path that keeps the pod from starting", "{}"],
    ["wherry.io/run-output", "object", "Tells whether those lines are the output of `run`, which a viewer does not get", "true"],
  ]),
  ...group("annotation", "Pod", "editor", [
    ["wherry.io/started-by", "object", "Names the user who started a `run` pod. The server sets it, and nobody can change it", "{name}"],
  ]),
  ...group("label", "any object", "editor", [
    ["compose.wherry.io/project", "namespace", "Names the Compose project, which removes the object with it", "{namespace}", "{name}"],
  ]),
  ...group("label", "Pod", "editor", [
    ["compose.wherry.io/networks", "shared", "Marks a pod whose Compose networks are known to the generated NetworkPolicies", "true"],
    ["network.compose.wherry.io/*", "namespace", "Joins a Compose network of the pod's namespace", "true"],
    ["shared-network.compose.wherry.io/*", "shared", "Joins a Compose network that is external or has an explicit name", "true"],
    ["compose.wherry.io/one-off", "namespace", "Names the service of a `compose run` pod", "{name}"],
    ["compose.wherry.io/copy", "namespace", "Marks a `compose run` pod that has its service's own command", "true"],
    ["compose.wherry.io/run", "namespace", "Lets a `compose run` pod's NetworkPolicy select it", "{name}"],
    ["wherry.io/image-pull", "object", "Marks a pod that only pulls images, and is deleted afterwards", "true"],
    ["wherry.io/helper", "object", "Marks a pod that Wherry runs for itself, whose exit is no crash of the app", "true"],
  ]),
  ...group("label", "CronJob, Pod, NetworkPolicy", "editor", [
    ["compose.wherry.io/scheduled-for", "namespace", "Names the service of a scheduled command", "{name}"],
  ]),
  ...group("label", "PersistentVolumeClaim, PersistentVolume", "editor", [
    ["compose.wherry.io/image-volume", "namespace", "Marks the volume of an image's `VOLUME`. Also an annotation, and the provisioner's name", "true"],
  ]),
  ...group("label", "Secret, ConfigMap", "editor", [
    ["wherry.io/deployment-record", "namespace", "Marks the record of a deployment", "compose"],
    ["wherry.io/deployed-files", "namespace", "Marks files that earlier versions saved", "{name}"],
    ["wherry.io/release-of", "namespace", "Marks the stored objects and the log of a release", "{name}"],
    ["wherry.io/generated-values", "namespace", "Marks the generated variables of a project", "{name}"],
    ["wherry.io/database-passwords", "namespace", "Marks the Secret with the passwords that an app's databases have had", "true"],
    ["wherry.io/settings", "namespace", "Marks the saved flags and variables of `wherry deploy`", "true"],
    ["wherry.io/environment-of", "namespace", "Marks the variables that the console created for an app", "{name}"],
    ["compose.wherry.io/environment", "namespace", "Marks the environment of a Compose service", "{name}"],
  ]),

  ...group("annotation", "Node", "node", [
    ["wherry.io/cordoned-for-shutdown", "node", "Shows that the node has cordoned itself for a shutdown of its host, so that its next start uncordons it"],
    ["wherry.io/node-labels", "node", "Lists the labels that came from `--node-label`"],
    ["wherry.io/node-taints", "node", "Lists the taints that came from `--node-taint`"],
    ["wherry.io/image-copy-problem", "node", "Names an app's image that cannot be copied to this server, and the cause"],
    ["wherry.io/memory-ceiling", "node", "Shows the memory ceiling of apps' services in bytes, if the node has swap"],
    ["wherry.io/above-memory-ceiling", "node", "Lists the services that are exempt from the memory ceiling"],
    ["wherry.io/taken-ports", "node", "Lists the host's listening ports, which load balancers avoid"],
    ["wherry.io/ipv6-addresses", "node", "Lists the host's IPv6 addresses, which builds cannot reach"],
    ["wherry.io/closed-to-ipv6", "node", "Lists what the host's firewall rules keep from IPv6: `pods`, `ports` or both"],
    ["wherry.io/other-addresses", "node", "Lists the host's other IPs, whose used ports `externalIPs` cannot take"],
    ["wherry.io/networks", "node", "Lists the host's networks, on which it can announce load balancer IPs"],
    ["wherry.io/unavailable-ports", "node", "Lists the HTTP ports that the node could not open, each with the reason"],
    ["wherry.io/network-fix", "node", "Holds the command that `doctor` suggests for the node's network problem"],
    ["wherry.io/pod-network", "cluster", "Selects how other nodes reach this node's pods"],
    ["wherry.io/pod-network-default", "cluster", "Makes `--pod-network auto` use VXLAN for this node: `vxlan`"],
    ["wherry.io/vxlan-chosen", "cluster", "Marks a node with `--pod-network vxlan`"],
    ["wherry.io/wireguard-default", "cluster", "Makes `--pod-network auto` use WireGuard at public addresses: `true`"],
    ["wherry.io/wireguard-key", "node", "Holds the node's WireGuard public key"],
    ["wherry.io/wireguard-roaming", "node", "Marks an agent whose WireGuard endpoint can change"],
  ]),
  ...group("annotation", "PersistentVolume", "node", [
    ["wherry.io/replica", "object", "Records the holder, standby and epoch of a replicated volume"],
    ["wherry.io/backup-status", "object", "Records the result of the volume's last backup"],
    ["wherry.io/used-with", "namespace", "Lists the claims that pods use together with this volume"],
    ["wherry.io/undeleting", "object", "Marks a volume whose undelete is in progress"],
    ["wherry.io/undeleted", "object", "Records the trash entry that the data came from"],
    ["wherry.io/replaced", "object", "Keeps the volume's data in the trash without expiry"],
    ["compose.wherry.io/last-pod", "object", "Records the pod that last used an image volume"],
    ["compose.wherry.io/last-used", "object", "Records when an image volume was last used"],
  ]),

  ...group("annotation", "PersistentVolume", "admin", [
    ["wherry.io/hold", "object", "Keeps pods from starting while the volume's data is replaced or moved"],
  ]),
  ...group("annotation", "Namespace", "admin", [
    ["wherry.io/hosts", "shared", "Records the hosts that the namespace owns or shares, with its UID"],
    ["compose.wherry.io/project-name", "namespace", "Holds the exact name of the project that the namespace was created for"],
    ["wherry.io/copy-of", "shared", "Names the namespace that a restore copied, and keeps the copy off the Compose networks of other namespaces"],
    ["wherry.io/updates", "namespace", "Holds the schedule and the results of the automatic updates of the namespace's apps"],
    ["wherry.io/recoverable-periods", "namespace", "Records the periods to which the namespace's databases with continuous backups can be recovered"],
    ["wherry.io/link-local-allowed", "shared", "Lists the namespace's apps that an admin has allowed to reach link-local addresses"],
    ["wherry.io/link-local-kept", "shared", "Lists the namespace's apps that reach link-local addresses because an earlier version deployed them"],
    ["wherry.io/drills", "namespace", "Records the results of the restore drills of the namespace's apps"],
    ["wherry.io/fork", "shared", "Records a fork's purpose, backup, expiry, domains and allowed destinations"],
    ["wherry.io/original-addresses", "shared", "Lists the ports, domains and scheduled commands that a copy leaves to its original"],
    ["wherry.io/original-paths", "shared", "Lists the host paths of a copy's original, which the copy's services must not write to"],
  ]),
  ...group("label", "Namespace", "admin", [
    ["wherry.io/fork-of", "shared", "Marks a fork, which is isolated from everything else, and names its original"],
  ]),
  ...group("annotation", "Namespace kube-system", "admin", [
    ["wherry.io/ingress-class", "cluster", "Records that the IngressClass was created, so that it is not re-created"],
    ["wherry.io/gateway-class", "cluster", "Records the same for the GatewayClass"],
    ["wherry.io/local-path-class", "cluster", "Records the same for the `local-path` StorageClass"],
    ["wherry.io/link-local-default", "cluster", "Closes link-local addresses to apps that no namespace lists: `closed`"],
  ]),
  ...group("annotation", "Secret in kube-system", "admin", [["wherry.io/alerts-trial", "cluster", "Requests a test alert"]]),
  ...group("annotation", "ConfigMap in kube-system", "admin", [
    ["wherry.io/upgrade-oldest-version", "cluster", "Blocks newer stored formats during an upgrade"],
  ]),
  ...group("label", "ConfigMap in kube-system", "admin", [["wherry.io/manifests-report", "cluster", "Marks a server's report on its manifests directory"]]),
  ...group("label", "ConfigMap in kube-system", "admin", [["wherry.io/conversion", "cluster", "Marks a conversion of local volumes to replicated ones"]]),
  ...group("annotation", "Lease in kube-system", "admin", [
    ["wherry.io/standby", "cluster", "Names the node that takes over a load balancer IP"],
  ]),
  ...group("label", "Lease in kube-system", "admin", [
    ["wherry.io/load-balancer-address", "cluster", "Names the load balancer IP that the Lease's holder announces"],
  ]),
  ...group("label", "RoleBinding, ClusterRoleBinding, NetworkPolicy", "admin", [["wherry.io/access", "namespace", "Marks what an invitation has set up, which copies and forks do not get"]]),
  ...group("label", "NetworkPolicy", "editor", [["wherry.io/quarantine", "namespace", "Marks the egress policy of a restored copy or practice cluster. It replaces the others, except an app's limits, and stops CronJobs and alerts", "copy"]]),
  ...group("annotation", "NetworkPolicy", "admin", [["wherry.io/limits", "namespace", "On the policy `wherry-limits`, lists what an app with a `deploy` user may have beyond its own containers"]]),
  ...group("label", "Secret in kube-system", "admin", [
    ["wherry.io/deletion", "cluster", "Groups the saved objects of a deleted namespace"],
  ]),

  ...group("name", "A Service's loadBalancerClass", "editor", [["wherry.io/load-balancer", "shared", "Selects the built-in load balancer"]]),
  ...group("name", "A pod's nodeSelector", "editor", [["wherry.io/stopped-copy", "object", "Stops a restored copy of a DaemonSet, because no node has this label"]]),
  ...group("name", "A pod's condition", "node", [
    ["compose.wherry.io/ImagePorts", "object", "Reports the ports that the image exposes"],
    ["wherry.io/PostgresImages", "object", "Reports the version and the command of each image of PostgreSQL"],
    ["compose.wherry.io/DatabaseSetup", "object", "Reports that a database sets up its data, or has exited meanwhile"],
    ["compose.wherry.io/Passed", "object", "A readiness gate: the new pod of a service answers as the version that it replaces did"],
  ]),
  ...group("name", "A PersistentVolume's finalizer", "node", [
    ["wherry.io/local-path", "object", "Keeps a local volume until its data is in the trash"],
    ["wherry.io/replicated", "object", "Keeps a replicated volume until its data is in the trash"],
  ]),
  ...group("name", "A class's controller", "admin", [
    ["wherry.io/ingress", "cluster", "Makes Wherry serve the Ingresses of an IngressClass"],
    ["wherry.io/gateway-controller", "cluster", "Makes Wherry serve the Gateways of a GatewayClass"],
  ]),
  ...group("name", "A Secret's type", "editor", [
    ["wherry.io/git-source", "namespace", "Marks a Git source. It is polled only if a server has signed it"],
    ["wherry.io/account", "object", "Marks the account of a person or a job. It counts only in `kube-system`"],
    ["wherry.io/promised-rollback", "object", "Marks the rights of a release's trial. It counts only in `kube-system`"],
    ["wherry.io/template-repository", "object", "Marks a repository of templates. It counts only in `kube-system`"],
    ["wherry.io/deleted", "object", "Marks the saved objects of a deleted namespace. It counts only in `kube-system`"],
  ]),
  ...group("name", "A kubeconfig's extension", "root", [["wherry.io/ssh", "object", "Holds the SSH login for the cluster's servers"], ["wherry.io/servers", "object", "Lists the URLs of all servers, for a login whose server does not answer"]]),

  ...group("container label", "Docker container", "root", [
    ["io.wherry.cluster", "node", "Names the cluster. Wherry ignores containers of other clusters"],
    ["io.wherry.sandbox", "object", "Names the container's sandbox"],
    ["io.wherry.attempt", "object", "Counts restarts"],
    ["io.wherry.image", "object", "Holds the image name from the pod's spec"],
    ["io.wherry.applied", "object", "Holds the settings with which the container was created"],
    ["io.wherry.resources", "object", "Holds its resources"],
    ["io.wherry.health-check", "object", "Holds the image's health check"],
    ["io.wherry.image-ports", "object", "Holds the image's ports"],
    ["io.wherry.image-reader", "object", "Marks a container through which an image's files are read"],
    ["io.wherry.pod-address", "object", "Holds a sandbox's IP address"],
    ["io.wherry.pod-limits", "object", "Holds a sandbox's limits"],
    ["io.wherry.share-processes", "object", "Marks a sandbox whose containers share a PID namespace"],
    ["io.wherry.shared-shim", "object", "Marks a sandbox that shares its containerd shim"],
    ["io.wherry.runtime-handler", "object", "Names a sandbox's RuntimeClass handler"],
    ["wherry.io/volume-epochs", "object", "Holds the epochs of a sandbox's replicated volumes, for fencing"],
  ]),
  ...group("name", "An annotation of an image in Docker", "root", [
    ["io.wherry.layers", "object", "Lists the blobs of the image's layers"],
    ["io.wherry.stands-in-for", "object", "Has the ID of the incomplete image that this one stands in for"],
  ]),
];

export function isListedKey(name: string): boolean {
  return registeredKeys.some(({ key }) => (key.endsWith("*") ? name.startsWith(key.slice(0, -1)) : name === key));
}
