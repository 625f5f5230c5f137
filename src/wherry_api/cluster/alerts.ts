/** The route through which the console sets up alerts. No response has a receiver's URL, because that is a secret. */

export const alertsPath = "/wherry/v1/alerts";

/** The body of a POST, which saves the changes and then sends a test message. Absent fields keep their values. */
export interface AlertChanges {
  readonly ntfy?: readonly string[] | undefined;
  readonly webhook?: readonly string[] | undefined;
  readonly heartbeat?: string | undefined;
  readonly name?: string | undefined;
}

/** The response to a POST. */
export type AlertTestResults = readonly { readonly to: string; readonly problem?: string | undefined }[];

/** The response to a GET. */
export interface AlertSetup {
  /** Such as "ntfy at ntfy.sh". */
  readonly receivers: readonly string[];
  readonly heartbeatHost?: string | undefined;
  /** Why messages cannot be sent. */
  readonly problem?: string | undefined;
}
