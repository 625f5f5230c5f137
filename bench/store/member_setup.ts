/** The startup configuration of a member process. */
import { z } from "zod";
import { HexId, MemberJson } from "../../src/store/membership/members_file.ts";

/** A `AssignedMembership` as JSON. */
export const MemberSlotJson = z.object({ clusterId: HexId, memberId: HexId, members: z.array(MemberJson) });

export const MemberSetup = z.object({
  name: z.string(),
  directory: z.string(),
  identity: z.object({ certificatePem: z.string(), privateKeyPem: z.string(), publicKeySha256: z.string() }),
  peerPort: z.int(),
  slot: MemberSlotJson.optional(),
  /** The port and TLS settings of the etcd API. */
  etcdApi: z
    .object({ port: z.int(), tls: z.object({ certificate: z.string(), key: z.string(), clientCa: z.string() }) })
    .optional(),
});
