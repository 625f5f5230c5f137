/** The flags of `wherry up` for this node's pods. They have the same names as the kubelet's. */
import { z } from "zod";
import type { NodeSettings } from "../../node/node_settings.ts";
import { capacityFlagShapes, capacityFlags, capacitySettingsOf } from "./capacity_flags.ts";
import { durationSchema, evictionFlagShapes, evictionSettingsOf } from "./eviction_flags.ts";
import { labelFlagSchemas, labelSettingsOf } from "./label_flags.ts";
import { absolutePathSchema, type Setting, stringList } from "./settings.ts";

export const nodeFlags: readonly Setting[] = [
  ...capacityFlags,
  {
    name: "allowed-unsafe-sysctls",
    value: "NAMES",
    help: "Unsafe sysctls that pods may set, such as kernel.msg*,net.core.somaxconn",
  },
  {
    name: "seccomp-default",
    value: "",
    help: "Use Docker's default seccomp profile for containers that specify none, instead of running them unconfined",
    default: "false",
  },
  {
    name: "pod-manifest-path",
    value: "DIR",
    help: "Directory of static pod manifests, which this node runs even without the API",
  },
  {
    name: "shutdown-grace-period",
    value: "TIME",
    help: "Time by which a host shutdown is delayed so that pods can terminate; requires systemd; 0s disables this",
    default: "0s",
  },
  {
    name: "shutdown-grace-period-critical-pods",
    value: "TIME",
    help: "Final part of --shutdown-grace-period, reserved for critical pods",
    default: "0s",
  },
];

const sysctlPattern = /^(net|kernel|fs)[./][a-z0-9._/-]+\*?$/;

export const nodeFlagShapes = {
  "allowed-unsafe-sysctls": stringList
    .pipe(z.array(z.string().regex(sysctlPattern, "must be names such as net.core.somaxconn or kernel.msg*")))
    .default([]),
  "seccomp-default": z
    .union([z.boolean(), z.enum(["true", "false"]).transform((text) => text === "true")], "must be true or false")
    .default(false),
  "pod-manifest-path": absolutePathSchema.optional(),
  "shutdown-grace-period": durationSchema.default(0),
  "shutdown-grace-period-critical-pods": durationSchema.default(0),
  ...evictionFlagShapes,
  ...capacityFlagShapes,
  ...labelFlagSchemas,
};

const FlagValues = z.object(nodeFlagShapes);

export function nodeSettingsOf(values: z.infer<typeof FlagValues> & { readonly agent: boolean }): NodeSettings {
  return {
    ...capacitySettingsOf(values),
    ...labelSettingsOf(values),
    allowedUnsafeSysctls: values["allowed-unsafe-sysctls"],
    seccompDefault: values["seccomp-default"],
    podManifestPath: values["pod-manifest-path"]?.replace(/\/+$/, ""),
    shutdown: {
      graceSeconds: values["shutdown-grace-period"] / 1000,
      criticalSeconds: Math.min(values["shutdown-grace-period-critical-pods"], values["shutdown-grace-period"]) / 1000,
    },
    eviction: evictionSettingsOf(values),
  };
}
