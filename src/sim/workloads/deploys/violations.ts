/**
 * The invariants of the randomized deploy tests. Each key names a violation, and its value states the rule that must
 * hold. Do not rename the keys, because scripts and tests use them.
 *
 * - A marker is a file that the test writes to a volume to detect data loss.
 * - A hazard is a risk that Wherry asks the user to confirm.
 * - "The file" is the Compose file.
 * - A Git source is a repository that the server deploys from.
 * - An orphan is a service that still runs although it was removed from the Compose file.
 */
import { ViolationList } from "../sequences.ts";

export const invariants = {
  "marker-lost": "A marker is still visible at its path, unless a confirmed hazard named that path",
  "two-writers": "Services or replicas write to the same data concurrently only if the Compose file shares it",
  "value-blanked": "A variable that had a value is empty only after a confirmed hazard",
  "still-published": "An endpoint is reachable only if the file or an orphan publishes it, even after a failed job",
  "neighbour-changed": "Another project keeps its containers and its data",
  "source-overwritten": "A command changes the project of a Git source only after a confirmed hazard",
  "not-running": "After a success, the file's services run as it describes them, and are reachable",
  "still-running": "After a success, the services that were stopped or removed do not run",
  "dependency-unmet": "A release starts only after its migration has succeeded",
  "stale-job": "A deploy does not run an earlier version of a job",
  "taken-down": "A failed image pull does not stop any service",
  "changed-by-failed-build": "A build that fails changes no container",
  "failed-build-unlisted": "A failed build is listed as a failed release",
  "rollback-builds": "A rollback builds nothing",
  "safe-edit-rejected": "A deploy that cannot lose anything succeeds without asking for confirmation",
  "confirmation-ignored": "A deploy succeeds once its hazards are confirmed",
  "changed-despite-hazard": "A hazard stops a command before any change",
  "needless-restart": "A deploy without changes restarts nothing, and new code restarts only its service",
  "command-fails": "A project that runs can be stopped, restarted and removed",
  "command-hangs": "Every command ends within its time limit",
  "differs-from-compose": "Wherry keeps every marker that Docker Compose keeps, and publishes exactly the same ports",
} as const;

export type ViolationName = keyof typeof invariants;

/**
 * Collects violations. The violations listed in the constructor do not stop the test, because the test's model of the
 * cluster is still valid after them.
 */
export class Violations extends ViolationList<ViolationName> {
  constructor() {
    super(["needless-restart", "stale-job", "dependency-unmet", "taken-down", "value-blanked"]);
  }
}
