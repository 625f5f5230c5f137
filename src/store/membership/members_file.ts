import { z } from "zod";
import { type Disk, DiskError } from "../../env/disk.ts";
import type { Member } from "../cluster.ts";
import { StoreError } from "../store.ts";

/**
 * The contents of members.json: the peers to contact if the snapshot and log are unreadable. The list is only a hint
 * and may be out of date.
 */
export interface KnownMembers {
  readonly clusterId: bigint;
  readonly members: readonly Member[];
}

/** A cluster or member ID in hexadecimal. */
export const HexId = z.string().regex(/^[0-9a-f]{1,16}$/);

/** The JSON form of a member. */
export const MemberJson = z.object({
  id: HexId,
  name: z.string(),
  publicKey: z.string(),
  peerAddresses: z.array(z.string()),
  clientUrls: z.array(z.string()),
  role: z.enum(["voter", "learner", "witness"]),
});
export type MemberJson = z.infer<typeof MemberJson>;

export function formatHexId(id: bigint): string {
  return id.toString(16);
}

export function parseHexId(text: string): bigint {
  return BigInt(`0x${text}`);
}

export function memberToJson({ id, peerAddresses, clientUrls, ...rest }: Member): MemberJson {
  return { id: formatHexId(id), ...rest, peerAddresses: [...peerAddresses], clientUrls: [...clientUrls] };
}

export function memberFromJson(member: MemberJson): Member {
  return { ...member, id: parseHexId(member.id) };
}

const MembersFile = z.object({ version: z.literal(1), clusterId: HexId, members: z.array(MemberJson) });

const pathOf = (directory: string) => `${directory}/members.json`;

export async function writeMembersFile(
  disk: Disk,
  directory: string,
  { clusterId, members }: KnownMembers,
): Promise<void> {
  const file = { version: 1, clusterId: formatHexId(clusterId), members: members.map(memberToJson) };
  await disk.writeFileAtomic(pathOf(directory), new TextEncoder().encode(`${JSON.stringify(file, null, 2)}\n`));
}

/** Reads members.json. Returns undefined if the file is missing or unreadable. */
export async function readMembersFile(disk: Disk, directory: string): Promise<KnownMembers | undefined> {
  try {
    const text = new TextDecoder().decode(await disk.readFile(pathOf(directory)));
    const { clusterId, members } = MembersFile.parse(JSON.parse(text));
    return { clusterId: parseHexId(clusterId), members: members.map(memberFromJson) };
  } catch (error) {
    if (error instanceof DiskError || error instanceof SyntaxError || error instanceof z.ZodError) return undefined;
    throw error;
  }
}

/**
 * Thrown when the store stops because its member ID is no longer valid. Opening the store again rejoins the cluster.
 */
export class RejoinRequiredError extends StoreError {
  constructor(message: string) {
    super("Unavailable", message);
  }
}

/** The path of the marker file, which exists if this member's ID is no longer valid and the member must rejoin. */
const rejoinMarkerPath = (directory: string) => `${directory}/place-lost`;

/** Records that this member's ID is no longer valid, so that it rejoins at the next start. */
export function markRejoinRequired(disk: Disk, directory: string): Promise<void> {
  return disk.writeFileAtomic(rejoinMarkerPath(directory), new Uint8Array(0));
}

export function isRejoinRequired(disk: Disk, directory: string): Promise<boolean> {
  return disk.exists(rejoinMarkerPath(directory));
}

/** Removes the marker after the member has rejoined. */
export async function clearRejoinRequired(disk: Disk, directory: string): Promise<void> {
  if (!(await isRejoinRequired(disk, directory))) return;
  await disk.remove(rejoinMarkerPath(directory));
  await disk.syncDirectory(directory);
}
