/** The oldest release that may share a cluster with this one, and what to do about a node that is too old. */
import { isOlderRelease } from "../version.ts";
import { findDeclaration } from "./declaration.ts";

/**
 * Each release raises this to its predecessor, and deletes the code whose comments name the version that it drops. The
 * prefix lets `findOldestPeer` read the value from an executable that is built for another system.
 */
const declaration = "wherry-oldest-peer=0.6.0;";
const declarationPattern = /wherry-oldest-peer=(\d+\.\d+\.\d+);/;

export const oldestPeerRelease: string = declarationPattern.exec(declaration)?.[1] ?? "";

/** Pass the version that a running process reports. An unknown or newer version is permitted. */
export const isTooOldPeer = (version: string | undefined): boolean => isOlderRelease(version ?? "", oldestPeerRelease);

export const jointRestartSteps =
  "Upgrade one release at a time, or take a backup, install the new version on every server, witness and agent, and " +
  "restart them together (wherry manual upgrade)";

/** Why a node is refused, for that node's log. */
export const tooOldPeerReason = (version: string): string =>
  `Wherry ${version} is too old for this cluster, whose nodes need ${oldestPeerRelease} or later. ${jointRestartSteps}`;

/** Returns the oldest permitted peer that an executable declares. Releases before 0.7.0 declare none. */
export const findOldestPeer = (executable: AsyncIterable<Uint8Array>): Promise<string | undefined> =>
  findDeclaration(executable, declarationPattern);
