import type { ApiConnection } from "../../client/rest/api_connection.ts";
import type { AnyKind } from "../../kinds/kind.ts";

/** Describes one object as lines of tab-separated cells. Throws StatusError if an API request fails. */
export type Describer = (target: DescribeTarget) => Promise<string[]>;

export interface DescribeTarget {
  readonly api: ApiConnection;
  readonly kind: AnyKind;
  readonly namespace: string | undefined;
  readonly name: string;
  readonly nowMs: number;
}
