/** What a node does for its replicated volumes when it stops. `src/server/shutdown/DESIGN.md` has the steps. */

export interface VolumeShutdown {
  /** Whether this node is the holder or the standby of a volume with failover. */
  hasFailoverData(): boolean;
  /**
   * Disarms this node's volumes, and marks its copies as interrupted. Call it at every orderly stop, before any
   * component stops. It never throws, and takes at most 3 s, unless it has to ask a standby for the mark.
   */
  begin(): Promise<{ readonly isDisarmed: boolean }>;
  /** Stops the pods of volumes that are still armed, with their grace periods. They do not start again. */
  stopArmedPods(): Promise<void>;
  /** Sends a last round of each group whose pods have stopped, and arms it again. It never throws. */
  finish(signal: AbortSignal): Promise<void>;
}
