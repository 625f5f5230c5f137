/**
 * The fields that a diagnosis reads from a Git source (a repository that the cluster deploys from). sources/source.ts
 * has the full definition.
 */

export interface SourceObject {
  readonly kind: string;
  readonly namespace?: string | undefined;
  readonly name: string;
}

interface SourceFailure {
  readonly reason: string;
  readonly message: string;
  readonly commit?: { readonly id: string } | undefined;
  readonly logLines?: readonly string[] | undefined;
  /** The reason why the failed commit was not rolled back. */
  readonly notRolledBack?: string | undefined;
  /** Set if only settings had changed, and not the commit. */
  readonly changedSettings?: readonly string[] | undefined;
  /** The risks of the commit, such as data loss, that a user must approve before it is applied. */
  readonly hazards?: readonly { readonly message: string }[] | undefined;
}

/** An object that differs between the cluster and Git. */
interface SourceDrift {
  readonly object: SourceObject;
  /**
   * A deliberate change in the cluster that takes precedence over Git, such as stopping the app. `command` reverts the
   * change.
   */
  readonly override?: { readonly message: string; readonly command: string } | undefined;
}

export interface SourceView {
  readonly name: string;
  readonly state: string;
  /** The result of posting commit statuses to the Git provider. */
  readonly commitStatus?: { readonly error?: string | undefined } | undefined;
  readonly status: {
    readonly error?: SourceFailure | undefined;
    readonly drift: readonly SourceDrift[];
    readonly objects: readonly SourceObject[];
  };
}
