import type { AnyObject } from "../client/rest/object.ts";
import type { AnyKind } from "../kinds/kind.ts";

export interface Manifest {
  /** The file's path, or "STDIN". */
  readonly source: string;
  readonly kind: AnyKind;
  readonly object: AnyObject;
  /** The object as it was read, before its namespace was set. */
  readonly given: AnyObject;
  readonly name: string;
  /** Undefined for a cluster-scoped kind. */
  readonly namespace: string | undefined;
}
