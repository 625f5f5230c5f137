/** The UI strings of a project's page. */
export const strings = {
  notFound: "This project does not exist",
  subtitle: (namespace: string) => `Project in the namespace ${namespace}`,
  edit: "Edit",
  redeploy: "Redeploy",
  restartText: (name: string) =>
    `The files of ${name} are not stored in the cluster, so its services restart with their current settings. Files outside volumes are lost.`,
  syncText: (source: string) =>
    `The Git source ${source} applies its latest commit, and reverts changes in the cluster.`,
  redeployTitle: (name: string) => `Redeploy ${name}?`,
  startAnyway: "Start anyway?",
  stopText: "Its services are unavailable until you start them. Their settings, domains and volumes stay.",
  partialFailure: (failures: readonly string[]) => `These services were not changed:\n${failures.join("\n")}`,
  resultUnknown: "The server restarted or cannot be reached. Check the services, and try again.",
  delete: "Delete",
  services: "Services",
  source: "Source",
  filesSaved: "The files and variables are saved in the cluster. Choose Edit to change them.",
  filesNotSaved:
    "The files are not stored in the cluster, or you may not read them. To change them, deploy them again.",
  deployments: "Deployments",
  revisions: "Revisions and rollback:",
  domains: "Domains",
  noDomains: "No domains yet.",
  addDomain: "Add a domain to:",
  volumes: "Volumes",
  backups: "Backups",
  noVolumes: "Its services have no volumes.",
  variables: "Variables",
  projectVariables: "Set for the files",
  none: "None",
} as const;
