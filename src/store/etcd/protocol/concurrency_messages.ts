/** The messages of v3lock.proto, v3election.proto and health.proto, with the same field names and numbers. */

import { bigInt64, bytes, enumeration, int64, message, nested, string } from "../../../protocols/protobuf/schema.ts";
import { keyValue, responseHeader } from "./kv_messages.ts";

const headerField = { header: nested(1, responseHeader) };

export const lockRequest = message("LockRequest", { name: bytes(1), lease: bigInt64(2) });
export const lockResponse = message("LockResponse", { ...headerField, key: bytes(2) });
export const unlockRequest = message("UnlockRequest", { key: bytes(1) });
export const unlockResponse = message("UnlockResponse", headerField);

export const leaderKey = message("LeaderKey", { name: bytes(1), key: bytes(2), rev: int64(3), lease: bigInt64(4) });
export const campaignRequest = message("CampaignRequest", { name: bytes(1), lease: bigInt64(2), value: bytes(3) });
export const campaignResponse = message("CampaignResponse", { ...headerField, leader: nested(2, leaderKey) });
export const leaderRequest = message("LeaderRequest", { name: bytes(1) });
export const leaderResponse = message("LeaderResponse", { ...headerField, kv: nested(2, keyValue) });
export const resignRequest = message("ResignRequest", { leader: nested(1, leaderKey) });
export const resignResponse = message("ResignResponse", headerField);
export const proclaimRequest = message("ProclaimRequest", { leader: nested(1, leaderKey), value: bytes(2) });
export const proclaimResponse = message("ProclaimResponse", headerField);

export const healthCheckRequest = message("HealthCheckRequest", { service: string(1) });
export const healthCheckResponse = message("HealthCheckResponse", {
  status: enumeration(1, {
    name: "ServingStatus",
    names: ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"],
  }),
});
