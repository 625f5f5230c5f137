/** The response of `/wherry/v1/members`. */
export interface Members {
  readonly members: readonly {
    readonly id: string;
    readonly name: string;
    readonly role: string;
    readonly isLeader: boolean;
    readonly connected: boolean;
    readonly clientUrls?: readonly string[];
    readonly roundTripMs?: number;
    readonly missingSince?: string;
    readonly fullDisk?: string;
  }[];
  /** So many more may be lost. */
  readonly tolerates: number;
  readonly hasQuorum: boolean;
}
