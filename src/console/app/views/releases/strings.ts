import { optionLabels } from "../../../../wherry_api/deploy/console_text.ts";

/** The UI strings for releases, revisions and rollbacks. */
export const strings = {
  title: "Releases",
  titleWithName: (name: string) => `Releases of ${name}`,
  release: (number: number) => `Release ${number}`,
  outcomes: { deployed: "Deployed", failed: "Failed", unfinished: "Not finished" },
  // Labels for where a deploy was started.
  via: new Map([
    ["cli", "command line"],
    ["git", "Git"],
  ]),
  committedBy: (author: string) => `commit by ${author}`,
  images: "Images",
  changes: "Changes",
  details: "Technical details",
  uncommitted: "With uncommitted files",
  changed: (names: readonly string[]) =>
    `Changed ${names.slice(0, 6).join(", ")}${names.length > 6 ? " and more" : ""}`,
  log: "Deploy log",
  buildLog: "Build log",
  containerLog: (name: string, hasFailed: boolean) =>
    `Log of the ${hasFailed ? "failed" : "previous"} container ${name}`,
  noOutput: "(no output)",
  buildFailed: "Build failed",
  noLog: "No log is stored for this release.",
  rollBack: "Roll back",
  rollBackTo: (number: number) => `Roll back to release ${number}`,
  revisions: {
    title: "Revisions",
    from: "From",
    to: "To",
    identical: "These revisions are identical.",
    rollBackTo: (revision: number) => `Roll back to revision ${revision}`,
    confirmTitle: (revision: number) => `Roll back to revision ${revision}?`,
    consequences: "This replaces all pods of this app. Volumes, ConfigMaps and Secrets are not rolled back.",
    confirmLabel: "Roll back",
    rolledBack: (revision: number) => `Rolled back to revision ${revision}. The pods are being replaced.`,
    releasesLink: "To undo a deploy, roll back to one of the app's releases.",
  },
  rollback: {
    subtitle: (name: string) => `Restores the images, variables and files of ${name}, without building.`,
    dataNotice: "Data in volumes and databases is left as it is. A migration is not undone.",
    withDataNotice: "This release has a backup. To restore its data too, an administrator can run:",
    sourcePauseNotice: (source: string) =>
      `The Git source ${source} will be paused, so pushes are not deployed until you resume it.`,
    options: "Options",
    optionLabels: {
      prune: "Remove the services that the release does not have, but not their volumes",
      runJobs: `${optionLabels["--run-jobs"]} too, such as a migration, which runs them if they differ`,
      byTag: `${optionLabels["--by-tag"]} of the tags, instead of those that the release ran`,
    },
    checking: "Checking…",
    cancel: "Cancel",
    // The rollback page reuses the `Changes` and `Progress` components. The strings below replace their default
    // wording.
    noChanges: "The app already matches this release.",
    orphans: "Services that the release does not have keep running, unless you remove them under Options.",
    running: "Rolling back, and waiting for the services… This continues if you close the page.",
    succeeded: "Rolled back. Data in volumes and databases was left as it is.",
    failed: "The rollback did not succeed.",
    back: "Back to the preview",
  },
} as const;
