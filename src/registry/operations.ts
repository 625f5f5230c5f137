/**
 * The registry of all operations that a node serves to other nodes. `scripts/tidy.ts` rejects any operation that is not
 * listed here.
 */

export interface NodeOperation {
  readonly name: string;
  /**
   * The identities that may call the operation. Must match the operation's definition. "admins" includes the servers.
   */
  readonly allowed: "admins" | "servers";
  readonly effect: string;
}

const operationsFor = (allowed: NodeOperation["allowed"], effects: Readonly<Record<string, string>>): NodeOperation[] =>
  Object.entries(effects).map(([name, effect]) => ({ name, allowed, effect }));

export const operations: readonly NodeOperation[] = [
  ...operationsFor("admins", {
    backup: "Takes a backup of the cluster",
    "backup-survey": "Lists what the node can save",
    "backup-save": "Saves volumes, host paths and dumps",
    "backup-forget": "Deletes snapshots from the repository",
    "backup-maintenance": "Prunes and checks the repository",
    "backup-names": "Lists the archives that the repository's snapshots belong to",
    "wal-list": "Flushes a database's log, and lists its segments in the backup destination",
    "wal-flush": "Flushes the logs of databases that are about to move",
    "wal-newest": "Names the newest segments that the node has stored",
    "restore-fork-space": "Removes the stages of interrupted forks, and reports the free space",
    "restore-stage-copy": "Copies a host path beside a fork's new volume",
    "restore-stage": "Writes a saved volume beside its target",
    "restore-dump": "Returns a saved dump",
    health: "Reports the state of the node's storage",
    "check-node": "Checks the node's pod network, backup directory, btrfs and watchdog",
    "volume-use": "Lists the containers that use a volume",
    "volume-sizes": "Measures volumes",
    "volume-room": "Reports how much more a volume can take",
    "directory-inspect": "Describes a directory",
    "move-copy": "Copies a volume from another node",
    "move-finish": "Completes and verifies that copy",
    "move-discard": "Puts a former copy into the trash",
    "snapshot-list": "Lists a volume's snapshots",
    "snapshot-create": "Takes a snapshot",
    "snapshot-create-set": "Takes a snapshot of several volumes at one instant",
    "snapshot-delete": "Deletes a snapshot",
    rollback: "Replaces a volume's data with a snapshot",
    "replica-status": "Reports the node's copy of a replicated volume",
    "replica-volumes": "Lists the volumes in the node's pool",
    "replica-round": "Starts a replication round",
    "replica-delete": "Deletes a kept snapshot or an unused standby copy",
    "images-fetch": "Fetches the images of a replicated volume's workloads in advance",
    "image-replace": "Replaces a tag's image with the one that another server has just built",
    "image-describe": "Identifies the image that has a name on the node",
    "trash-list": "Lists the node's trash",
    "trash-recover": "Moves data out of the trash",
    "trash-purge": "Permanently deletes data in the trash",
    "trash-swap": "Exchanges a volume's data with an entry of the trash",
    "trash-locate": "Finds an existing trash beside a volume's directory",
    "trash-mark-restored": "Keeps a deleted claim's data, because a cluster restore has brought the claim back",
  }),
  ...operationsFor("servers", {
    "wal-sync": "Tells the node which databases' logs to store, with the repository's password",
    "move-read": "Streams a volume's files",
    "move-summarize": "Returns the checksums of a volume's files",
    "convert-room": "Reports whether the node can have a pool, and its free space",
    "convert-copy": "Copies a local volume into the node's pool",
    "convert-finish": "Completes and verifies that copy",
    "convert-discard": "Deletes the copy of a volume that has stayed local",
    "convert-trash": "Puts a converted volume's former directory into the trash",
    "replica-sync": "Makes a standby fetch a volume's changes",
    "app-flush": "Finds an app's volumes, and calls their holders for a flush",
    "replica-flush": "Makes a holder copy an app's writes to the standby before a response confirms them",
    "replica-interrupt": "Marks a standby's copy as incomplete, because its holder is stopping without a quorum",
    "replica-stream": "Streams a volume's changes",
    upgrade: "Replaces the node's executable",
    history: "Returns a server's own history of events, with containers' last log lines",
    "search-logs": "Searches the node's logs",
    "list-app-files": "Lists the files that apps' containers have written outside their volumes",
    "read-app-files": "Streams such files, from a running container or from the trash",
    "mark-app-files-restored": "Records that saved files have been copied into a volume",
    incidents: "Returns a server's own history of findings, releases and stops of servers",
    "check-domains": "Sends a GET to the pods behind each domain",
    "check-ports": "Reports whether the node's pods listen on their ports",
    "recent-connections": "Lists what a namespace's pods have connected to in the last two minutes",
    "refused-connections": "Lists the connections that apps' limits have refused in the last hour",
    "app-series": "Returns the node's part of an app's requests and usage over time",
    "recent-requests": "Returns each Service's requests and errors of the last five minutes",
    "node-drain": "Moves a node's apps with failover, because its host is shutting down",
    "hold-requests": "Starts or ends the wait of a Service's HTTP requests during a deploy",
    "close-connections": "Closes a pod's idle connections from the app's own proxy during a deploy",
    "image-pin": "Gives the image of a running service a name that refers to its content",
    "images-find": "Lists which of the apps' images the node has",
    "images-remove": "Removes the pulled images that no release needs, and lists the others",
    "image-offer": "Reports whether a server offers an image",
    "image-archive": "Streams an image",
    "build-prepare": "Reports whether the node can build, and cancels older builds with the same key",
    "build-run": "Builds an image",
    "build-context": "Takes a piece of a build's context",
    "build-copy-image": "Makes a server fetch a built image",
    "build-image-archive": "Streams a built image",
    "build-check-image": "Reports whether the node has a built image",
    "build-remove-images": "Removes old built images",
    "build-remove-caches": "Deletes the build caches of deleted namespaces",
    "source-build-log": "Returns the log of a Git source's running build from the leader",
    "source-checks": "Returns the times of the leader's last polls of Git sources",
    "encryption-keys": "Gives a server the keys for encryption at rest",
    quorum: "Confirms that a server has a quorum",
  }),
];
