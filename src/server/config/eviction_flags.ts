/** The flags of `wherry up` for eviction and image garbage collection, named after the kubelet's settings. */
import { z } from "zod";
import { describeError } from "../../env/log.ts";
import {
  defaultEvictionSettings,
  defaultThresholdFlags,
  type EvictionSettings,
  parseNonNegativeDurationMs,
  thresholdsFromFlags,
} from "../../node/eviction/settings.ts";
import { ConfigError, type Setting } from "./settings.ts";

export const evictionFlags: readonly Setting[] = [
  {
    name: "eviction-hard",
    value: "SIGNALS",
    help: "Evict pods whose removal helps, and admit no new pods, below these thresholds",
    defaultDescription: `${defaultThresholdFlags.hard}, with at most 2Gi and 100000 inodes; new pods are admitted`,
  },
  {
    name: "eviction-soft",
    value: "SIGNALS",
    help: "Evict pods after a grace period below these thresholds, such as memory.available<300Mi",
  },
  {
    name: "eviction-soft-grace-period",
    value: "TIMES",
    help: "Grace period of each soft threshold, such as memory.available=1m30s",
  },
  {
    name: "eviction-max-pod-grace-period",
    value: "SECONDS",
    help: "Time that a pod gets to terminate in a soft eviction",
    defaultDescription: "its grace period",
  },
  {
    name: "eviction-minimum-reclaim",
    value: "AMOUNTS",
    help: "Amount to free beyond the threshold, such as nodefs.available=1Gi",
  },
  {
    name: "eviction-pressure-transition-period",
    value: "TIME",
    help: "Time that the Node keeps a pressure condition after the shortage ends",
    default: "1m",
  },
  {
    name: "image-gc-high-threshold",
    value: "PERCENT",
    help: "Disk usage at which unused images that were pulled for pods are removed",
    defaultDescription: "85, with at most 10Gi free",
  },
  {
    name: "image-gc-low-threshold",
    value: "PERCENT",
    help: "Disk usage at which image removal stops",
    defaultDescription: "80, or 15Gi free",
  },
  {
    name: "minimum-image-ttl-duration",
    value: "TIME",
    help: "Minimum age of an image before it can be removed",
    default: "2m",
  },
  {
    name: "image-maximum-gc-age",
    value: "TIME",
    help: "Remove an image that has been unused for this long, regardless of disk usage; 0s disables this",
    default: "0s",
  },
];

export const durationSchema = z.string().transform((text, context) => {
  const ms = parseNonNegativeDurationMs(text);
  if (ms !== undefined) return ms;
  context.addIssue({ code: "custom", message: "must be a duration such as 5m0s" });
  return z.NEVER;
});
const percent = z.coerce.number({ error: "must be a number" }).int().min(0).max(100, "must be from 0 to 100");
const signalList = z.string();

export const evictionFlagShapes = {
  "eviction-hard": signalList.optional(),
  "eviction-soft": signalList.default(""),
  "eviction-soft-grace-period": signalList.default(""),
  "eviction-max-pod-grace-period": z.coerce.number({ error: "must be a number" }).int().min(0).optional(),
  "eviction-minimum-reclaim": signalList.default(""),
  "eviction-pressure-transition-period": durationSchema.default(defaultEvictionSettings.pressureTransitionMs),
  "image-gc-high-threshold": percent.optional(),
  "image-gc-low-threshold": percent.optional(),
  "minimum-image-ttl-duration": durationSchema.default(120_000),
  "image-maximum-gc-age": durationSchema.default(0),
};

const FlagValues = z.object(evictionFlagShapes);

/** Converts the flag values into eviction settings. Throws ConfigError if they are invalid. */
export function evictionSettingsOf(values: z.infer<typeof FlagValues>): EvictionSettings {
  const defaults = defaultEvictionSettings.images;
  const high = values["image-gc-high-threshold"];
  const low = values["image-gc-low-threshold"];
  const highPercent = high ?? defaults.highPercent;
  const lowPercent = low ?? defaults.lowPercent;
  if (lowPercent >= highPercent)
    throw new ConfigError(
      `image-gc-low-threshold ${lowPercent} must be less than image-gc-high-threshold ${highPercent}`,
    );
  return {
    thresholds: thresholdsOf(values),
    pressureTransitionMs: values["eviction-pressure-transition-period"],
    maxGraceSeconds: values["eviction-max-pod-grace-period"],
    images: {
      highPercent,
      lowPercent,
      maxFreeBytes: high === undefined && low === undefined ? defaults.maxFreeBytes : undefined,
      minAgeMs: values["minimum-image-ttl-duration"],
      maxAgeMs: values["image-maximum-gc-age"],
    },
  };
}

function thresholdsOf(values: z.infer<typeof FlagValues>): EvictionSettings["thresholds"] {
  try {
    return thresholdsFromFlags({
      hard: values["eviction-hard"],
      soft: values["eviction-soft"],
      softGracePeriod: values["eviction-soft-grace-period"],
      minimumReclaim: values["eviction-minimum-reclaim"],
    });
  } catch (error) {
    throw new ConfigError(`eviction flags: ${describeError(error)}`);
  }
}
