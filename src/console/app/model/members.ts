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
    /** When the member became unreachable. */
    readonly missingSince?: string;
    /** Set while the member is refused because this version of Wherry is too old. */
    readonly refusedVersion?: string;
    /** Set only if the member's disk is full. The value is the path of its store directory. */
    readonly fullDisk?: string;
  }[];
  /** How many more members can fail before the cluster loses quorum. */
  readonly tolerates: number;
  readonly hasQuorum: boolean;
}
