/** The UI strings of a workload's Settings, Environment and Domains tabs. */
const joinNames = (names: readonly string[]) => names.join(", ");

export const strings = {
  save: "Save",
  saveAndRestart: "Save and restart",
  discard: "Discard",
  cancel: "Cancel",
  unsaved: (count: number) => `${count} unsaved ${count === 1 ? "change" : "changes"}`,
  // The message after a save, keyed by when the change takes effect.
  saved: {
    now: "Saved. The app is restarting. To undo the change, roll back under History.",
    nextStart: "Saved. The change applies when the app next starts.",
    paused: "Saved. The rollout is paused, so the change applies when you resume it.",
    onDelete: "Saved. The update strategy is OnDelete, so each pod changes when you delete it.",
  },
  containersNotEditable: (kind: string) =>
    `The containers of a ${kind} cannot be changed here. Deploy it again with the new values.`,
  appWasRecreated: (name: string) =>
    `Nothing was changed, because ${name} was deleted and created again. Reload the page.`,
  deployed: {
    title: (app: string) => `Change this on the page of ${app}`,
    text: "It is deployed from files or from Git, so the next deploy would revert a change here.",
    open: "Open the app",
  },
  helm: (release: string) =>
    `This app is managed by the Helm release ${release}. The next helm upgrade overwrites the values that the chart sets, so change them there too.`,
  sharedVolumeWarning: {
    text: (volumes: readonly string[]) =>
      `A rolling update starts the new pod before the old one stops, and both would write to ${volumes.join(" and ")}. This can corrupt a database.`,
    useRecreate: "Stop the old pod first, now and in later updates",
  },
  restart: {
    confirmLabel: "Restart",
    title: (name: string) => `Restart ${name}?`,
    text: "Its pods are replaced. Files outside volumes are lost.",
    done: "The app is restarting.",
  },
  value: {
    labelOf: (name: string) => `Value of ${name}`,
    show: "Show",
    hide: "Hide",
    remove: "Remove",
    undo: "Undo",
    name: "Name",
    value: "Value",
    add: "Add",
    binary: "Binary data",
    states: { new: "New", changed: "Changed", removed: "Removed" },
    exists: (name: string) => `${name} already exists. Change it in the list`,
    notAddedHint: "Choose Add to include this entry",
  },
  environment: {
    title: "Variables",
    titleOf: (container: string) => `Variables of ${container}`,
    none: "This container has no variables other than those of its image.",
    secret: "Secret",
    badName: 'Enter a name without spaces or "=", such as LOG_LEVEL',
    expansionNote: "$(NAME) is replaced by that variable",
    setByNodeNote: "Set by the node",
    unreadable: "The current value is missing or cannot be read",
    paste: "Paste .env",
    pasteFieldLabel: "Contents of a .env file",
    pasteHint: "Existing variables are changed. New ones that look like passwords or keys are marked as secret.",
    import: "Add variables",
    noVariablesInText: "The text has no line of the form NAME=VALUE",
    undefinedVariable: (name: string) =>
      `$${name} is not defined in the text. If the dollar sign is part of a value, put the value in single quotes`,
    notEditable: (name: string) => `${name} is set by the node. Remove it from the text`,
    storedInCopyNote: (sources: readonly string[]) =>
      `The changed values are stored in a new copy, so that you can roll back. Other apps that use ${joinNames(sources)} keep the old values.`,
    overrides: (objectName: string) =>
      `Overrides ${objectName}. Later changes there have no effect until you remove this value.`,
    mountedFilesTitle: "Mounted Secrets and ConfigMaps",
    edit: "Edit",
  },
  // The form that edits the keys of a Secret or a ConfigMap.
  keys: {
    none: "There are no keys.",
    badKey: 'Use only letters, digits, "-", "_" and "."',
    helm: (release: string) =>
      `The next helm upgrade of the release ${release} overwrites the values that its chart sets.`,
    immutable: (kind: string) => `This ${kind} is immutable. To change it, delete it and create it again.`,
    belongsToRevision:
      "This object belongs to a revision of an app. Change its values in the app's Environment tab, so that you can roll back.",
    confirmTitle: (kind: string, name: string) => `Change ${kind} ${name}?`,
    confirmText: (keys: readonly string[]) =>
      `This overwrites ${joinNames(keys)} for every app that uses the object. A rollback does not restore the old values.`,
    saved: "Saved. Restart the apps that use these values, unless they reload them.",
    savedAndRestarted: "Saved. The app is restarting.",
    notRestarted: (cause: string) => `The values were saved, but the app was not restarted: ${cause}`,
  },
  container: {
    title: "Image and resources",
    titleOf: (container: string) => `Image and resources of ${container}`,
    image: "Image",
    "requests.cpu": "CPU request",
    "limits.cpu": "CPU limit",
    "requests.memory": "Memory request",
    "limits.memory": "Memory limit",
    none: "None",
    hint: "A request is reserved on the node, and a limit is the maximum. Enter CPU in cores (0.5), and memory with a unit (256Mi).",
  },
  // The card for scaling, restarting, stopping and starting the app.
  run: {
    title: "Run",
    replicas: "Replicas",
    scale: "Scale",
    scaleTitle: "Add replicas?",
    scaleAnyway: "Scale anyway",
    moreWarnings: (count: number) => `${count} more of the selected apps have the same risk.`,
    scaled: (replicas: number) => `Scaled to ${replicas}.`,
    autoscaler: (name: string) => `The autoscaler ${name} sets the number of replicas, and overrides this value.`,
    stop: "Stop",
    start: "Start",
    stopTitle: (name: string) => `Stop ${name}?`,
    stopText: "The app is unavailable until you start it. Its settings, domains and volumes stay.",
    suspendText: "No new jobs start until you start it again. Running jobs continue.",
    manifest: "Manifest",
  },
  domains: {
    title: "Domains",
    none: "No domains yet.",
    host: "Domain",
    states: {
      none: "No TLS",
      checking: "Checking…",
      pending: "Pending",
      ready: "Ready",
      failing: "Failing",
    },
    issuers: { auto: "Let's Encrypt", internal: "Internal CA", own: "Own certificate", none: "None (plain HTTP)" },
    issuerHints: {
      auto: "The domain must resolve to this server, and port 80 must be reachable from the internet.",
      internal: "For private networks. Browsers trust it after you install the server's CA.",
      own: "You renew it yourself.",
      none: "Traffic is not encrypted.",
    },
    hasPassword: "Needs a password",
    onlyFrom: (ranges: string) => `Only from ${ranges.replaceAll(",", ", ")}`,
    // A viewer may not see these values.
    redirects: "Redirects",
    isLimited: "Limited by IP address",
    inFiles: (variables: readonly string[]) =>
      variables.length === 0
        ? "Set in the Compose file"
        : `Set by ${variables.join(" or ")}. To change it, set that under Variables`,
    separate: "Not in the app's settings, so its releases, password and allow-list do not cover it",
    pending: (host: string) => `The certificate for ${host} is pending:`,
    beingOrdered: "it is being ordered.",
    noAddress: "No server serves these domains yet.",
    dnsHint: (addresses: readonly string[], hasPublic: boolean) =>
      `Point each ${hasPublic ? "other " : ""}domain to ${addresses.map((ip) => `${ip} with an ${ip.includes(":") ? "AAAA" : "A"} record`).join(", and to ")} at your DNS provider. If the server is behind NAT, use its public address.`,
    trustCaHint: "To avoid the browser's warning, install the certificate that this command prints",
    retry: "Retry now",
    failing: (host: string) => `The certificate for ${host} is failing:`,
    addTitle: "Add a domain",
    addOwnTitle: "Add a domain with your own certificate",
    addOwnHint:
      "This domain is separate from the app's settings, so a password or an allow-list there cannot cover it.",
    addOwnProtected: "This is not possible, because the app's password or allow-list would not cover the domain.",
    submit: "Add domain",
    port: "Port",
    portHint: "The port on which the app serves HTTP.",
    tls: "TLS",
    secret: "Certificate",
    pasteCertificate: "Paste a new one",
    chain: "Certificate chain (PEM)",
    key: "Private key (PEM)",
    badChain: "Paste the text that starts with -----BEGIN CERTIFICATE-----",
    badKey: "Paste a private key in PEM format that has no passphrase",
    remove: "Remove",
    removeTitle: (host: string) => `Remove ${host}?`,
    removeText: "The app is no longer reachable under this domain. Its certificate is kept, in case you add it again.",
  },
  deletion: {
    title: "Delete",
    hint: "You see what is removed before anything is deleted.",
    deleteApp: "Delete app",
  },
} as const;
