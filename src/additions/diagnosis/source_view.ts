/** The fields of a Git source that a diagnosis reads. sources/source.ts defines them. */

export interface SourceObject {
  readonly kind: string;
  readonly namespace?: string | undefined;
  readonly name: string;
}

interface SourceFailure {
  readonly reason: string;
  readonly message: string;
  readonly commit?: { readonly id: string } | undefined;
  readonly hazards?: readonly { readonly message: string }[] | undefined;
}

interface SourceDrift {
  readonly object: SourceObject;
  readonly override?: { readonly message: string; readonly command: string } | undefined;
}

export interface SourceView {
  readonly name: string;
  readonly state: string;
  readonly status: {
    readonly error?: SourceFailure | undefined;
    readonly drift: readonly SourceDrift[];
    readonly objects: readonly SourceObject[];
  };
}
