/** A change that would lose something. The console imports this file, so it must stay free of imports. */

export type HazardKind =
  /** A path would get other or empty data. */
  | "data"
  /** Data would get a second writer. */
  | "writer"
  /** A value would become blank. */
  | "blank"
  /** A restriction would be lifted. */
  | "restriction"
  /** An object of another owner would be taken. */
  | "owner"
  /** Something that is in use would be deleted. */
  | "in-use";

export interface Hazard {
  /** The ID that a user confirms, such as "data:db:/data". It starts with the kind, and needs no quotes in a shell. */
  readonly id: string;
  readonly kind: HazardKind;
  /** Describes the loss. It names the data, and never contains a secret value. */
  readonly message: string;
  /** How to avoid the loss. Each entry point adds its own way to confirm it. */
  readonly remedy: string;
}

export const hazardText = ({ message, remedy }: Hazard): string => `${message}. ${remedy}`;
