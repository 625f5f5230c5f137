/**
 * Schemas for fields behind a disabled feature gate (see `disabledGate` in schema.ts). These fields are decoded but
 * never stored.
 */
import { list, message, optional, required, string, time } from "../schema.ts";

const StorageHealthCondition = message("io.k8s.api.storage.v1.StorageHealthCondition", {
  accessMode: optional(4, string),
  lastTransitionTime: optional(6, time),
  message: optional(3, string),
  reason: required(2, string),
  status: required(1, string),
  volumeMode: optional(5, string),
});

export const StorageHealth = message("io.k8s.api.storage.v1.StorageHealth", {
  healthConditions: optional(2, list(StorageHealthCondition), { listType: "atomic" }),
  name: required(1, string),
});
