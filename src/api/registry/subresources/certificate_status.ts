import { approvalConditionTypes } from "../../../kinds/certificates/certificate_signing_request.ts";
import { isRecord } from "../../../lib/record.ts";
import { type ApiObject, draftOf, type Fields, type StoredObject } from "../object.ts";

/**
 * Applies a subresource's permitted changes. `old` is the stored object, and `desired` is the object that the client
 * sent. Returns the object to store.
 */
type UpdateFilter = (old: StoredObject, desired: ApiObject) => ApiObject;

const conditionsOf = ({ status }: Readonly<Fields>): Fields[] => {
  const list = isRecord(status) ? status.conditions : undefined;
  return Array.isArray(list) ? list.filter(isRecord) : [];
};
const isApproval = ({ type }: Fields) => typeof type === "string" && approvalConditionTypes.includes(type);

/** Handles certificatesigningrequests/approval, which changes only the conditions. `now` is an RFC 3339 time. */
export function approvalUpdateFilter(now: string): UpdateFilter {
  return (old, desired) => withConditions(old, desired, conditionsOf(desired), now, draftOf(old).status);
}

/** Handles certificatesigningrequests/status, which changes the status except for the approval conditions. */
export function csrStatusUpdateFilter(now: string): UpdateFilter {
  return (old, desired) => {
    const approvalConditions = conditionsOf(draftOf(old)).filter(isApproval);
    const nonApprovalConditions = conditionsOf(desired).filter((condition) => !isApproval(condition));
    return withConditions(old, desired, [...approvalConditions, ...nonApprovalConditions], now, desired.status);
  };
}

function withConditions(
  old: StoredObject,
  desired: ApiObject,
  conditions: readonly Fields[],
  now: string,
  status: unknown,
): ApiObject {
  const before = conditionsOf(old);
  const withTimestamps = conditions.map((condition) => {
    const unchangedCondition = before.find(
      ({ type, status: oldStatus }) => type === condition.type && oldStatus === condition.status,
    );
    return {
      ...condition,
      lastUpdateTime: condition.lastUpdateTime ?? now,
      lastTransitionTime: condition.lastTransitionTime ?? unchangedCondition?.lastTransitionTime ?? now,
    };
  });
  return {
    ...desired,
    status: {
      ...(isRecord(status) ? status : {}),
      conditions: withTimestamps.length === 0 ? undefined : withTimestamps,
    },
  };
}
