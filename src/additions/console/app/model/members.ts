/** The response of `/wherry/v1/members`, which lists the Raft members of the cluster's store. */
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
    /** The member's store directory, if its disk is full. */
    readonly fullDisk?: string;
  }[];
  /** How many more members can fail before the cluster loses quorum. */
  readonly tolerates: number;
  readonly hasQuorum: boolean;
}
