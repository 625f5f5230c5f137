/**
 * A hazard is a risky change in a deploy plan, such as possible data loss, that the user must confirm. The web console
 * imports this file, so it must not import anything.
 */

export type HazardKind =
  /**
   * A mount path would get different data or an empty volume, or data outside volumes would be discarded. Rehearsals,
   * Git sources, `apply` and a preview's outcomes treat this kind specially, and read the service from its ID.
   */
  | "data"
  /** Two workloads would write to the same data. */
  | "writer"
  /** A variable or Secret key would become empty. */
  | "blank"
  /** A variable would make the app empty its database's tables when it starts. */
  | "tables"
  /** An access restriction, such as a NetworkPolicy, would be removed. */
  | "restriction"
  /** The internet would reach a port, or a domain that trusts public addresses, through the relay. */
  | "relay"
  /** An object would be taken over from another project, deployment or Git source. */
  | "owner"
  /** A build would get, or would lose, a file that Git does not track. Its ID starts with the answer, not the kind. */
  | "build"
  /** A workload would be missing a Secret, ConfigMap or key that it needs. */
  | "in-use";

export interface Hazard {
  /** The ID that a user confirms, such as "data:db:/data". It starts with the kind, and needs no quotes in a shell. */
  readonly id: string;
  readonly kind: HazardKind;
  /** Describes the risk. It names the affected data, and never contains a secret value. */
  readonly message: string;
  /**
   * Tells the user how to avoid the risk. The CLI and the web console each append instructions for how to proceed
   * anyway.
   */
  readonly remedy: string;
  /** Set if the console words the remedy differently. */
  readonly consoleRemedy?: string;
  /** For a question with two answers: the ID to give in place of `id`, which leaves the file out of the build. */
  readonly alternativeId?: string;
  /** The path of data outside volumes. A confirmation dismisses it, so that nobody is asked again. */
  readonly dismisses?: string;
  /** Set if a Dockerfile app's settings drop a database, or the volume at `path`. The data is not deleted. */
  readonly dropped?: { readonly service: string; readonly path?: string };
}

/**
 * The one question about all ports that a version before 0.7.0 has opened. Confirming it closes them, which is safe.
 */
export const closingHazardId = "in-use:ports";

export const hazardText = ({ message, remedy }: Hazard): string => `${message}. ${remedy}`;
