import { humanDuration } from "../../lib/duration.ts";
import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkDnsLabel, checkDriverName, tooManyItemsError } from "../machinery/validation.ts";
import { validateConditions } from "../meta/condition_validation.ts";
import { Condition, ObjectMeta } from "../meta/meta.ts";
import { type Infer, list, message, optional, required, string } from "../schema.ts";
import { checkPoolName } from "./device_names.ts";
import { DeviceTaint } from "./resource_slice_spec.ts";
import { validateTaint } from "./resource_slice_validation.ts";

export const DeviceTaintSelector = message("io.k8s.api.resource.v1.DeviceTaintSelector", {
  device: optional(4, string),
  driver: optional(2, string),
  pool: optional(3, string),
});

export const DeviceTaintRuleSpec = message("io.k8s.api.resource.v1.DeviceTaintRuleSpec", {
  deviceSelector: optional(1, DeviceTaintSelector),
  taint: required(2, DeviceTaint),
});

export const DeviceTaintRuleStatus = message("io.k8s.api.resource.v1.DeviceTaintRuleStatus", {
  conditions: optional(1, list(Condition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
});

export const DeviceTaintRule = message("io.k8s.api.resource.v1.DeviceTaintRule", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, DeviceTaintRuleSpec),
  status: optional(3, DeviceTaintRuleStatus),
});
export type DeviceTaintRule = Infer<typeof DeviceTaintRule>;

const maxConditions = 8;

export const deviceTaintRuleKind = defineKind<typeof DeviceTaintRule>({
  group: "resource.k8s.io",
  version: "v1",
  kind: "DeviceTaintRule",
  plural: "devicetaintrules",
  singular: "devicetaintrule",
  returnsDeletedObject: true,
  namespaced: false,
  schema: DeviceTaintRule,
  status: true,
  generation: true,
  columns: [
    nameColumn,
    { name: "Key", type: "string", description: "The taint's key.", cell: ({ spec }) => spec.taint.key },
    { name: "Value", type: "string", description: "The taint's value.", cell: ({ spec }) => spec.taint.value ?? "" },
    { name: "Effect", type: "string", description: "The taint's effect.", cell: ({ spec }) => spec.taint.effect },
    {
      name: "TimeAdded",
      type: "string",
      description: "The time since the taint got its current effect.",
      cell: ({ spec: { taint } }, nowMs) => (taint.timeAdded ? humanDuration(nowMs - Date.parse(taint.timeAdded)) : ""),
    },
    ageColumn,
  ],
  prepareForCreate({ metadata, spec: { taint } }) {
    taint.timeAdded ??= metadata?.creationTimestamp;
  },
  /**
   * Sets `timeAdded` to the current time when the effect changes, unless the client also changes `timeAdded`. This
   * matters because tolerationSeconds is counted from `timeAdded`.
   */
  prepareForUpdate({ spec: { taint } }, { spec: { taint: old } }, nowMs) {
    taint.timeAdded ??= old.timeAdded;
    if (nowMs !== undefined && taint.effect !== old.effect && taint.timeAdded === old.timeAdded)
      taint.timeAdded = `${new Date(nowMs).toISOString().slice(0, 19)}Z`;
  },
  validate({ spec: { deviceSelector: { driver, pool, device } = {}, taint } }) {
    const path = "spec.deviceSelector";
    return [
      ...(driver === undefined ? [] : checkDriverName(driver, `${path}.driver`)),
      ...(pool === undefined ? [] : checkPoolName(pool, `${path}.pool`)),
      ...(device === undefined ? [] : checkDnsLabel(device, `${path}.device`)),
      ...validateTaint(taint, "spec.taint"),
    ];
  },
  validateStatus: ({ status: { conditions = [] } = {} }) => [
    ...validateConditions(conditions, "status.conditions"),
    ...(conditions.length > maxConditions
      ? [tooManyItemsError("status.conditions", conditions.length, maxConditions)]
      : []),
  ],
  warnings: () => [
    "this rule has no effect, because Wherry does not implement dynamic resource allocation: no pod is evicted, and " +
      "devices from device plugins are still allocated. To keep pods off a device, taint or drain its node",
  ],
  warnsOnlyOnGenerationChange: true,
});
