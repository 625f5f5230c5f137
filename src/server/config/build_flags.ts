/** The flags of `wherry up` that limit the image builds on this node. */
import { z } from "zod";
import type { BuildSettings } from "../../apps/builds/settings.ts";
import { integerValue, tryParseQuantity } from "../../kinds/machinery/quantity.ts";
import { durationSchema } from "./eviction_flags.ts";
import type { Setting } from "./settings.ts";

export const buildFlags: readonly Setting[] = [
  {
    name: "build-memory",
    value: "AMOUNT",
    help: "Limit of a build's memory and swap, such as 2Gi. It is lowered to what is free",
    defaultDescription: "half of the host's memory, and as much swap",
  },
  { name: "build-timeout", value: "DURATION", help: "Time limit of a build", default: "30m" },
  { name: "build-cache-size", value: "AMOUNT", help: "Disk space for the build caches; 0 keeps none", default: "5Gi" },
];

const mebibyte = 1024 ** 2;
const dayMs = 24 * 3_600_000;

const byteQuantitySchema = (minimum: number, message: string) =>
  z.coerce.string().transform((text, context) => {
    const quantity = tryParseQuantity(text);
    if (quantity !== undefined && integerValue(quantity) >= minimum) return integerValue(quantity);
    context.addIssue({ code: "custom", message });
    return z.NEVER;
  });

export const buildFlagShapes = {
  "build-memory": byteQuantitySchema(128 * mebibyte, "must be a quantity of at least 128Mi, such as 2Gi").optional(),
  "build-timeout": durationSchema
    .refine((ms) => ms >= 1000 && ms <= dayMs, "must be from 1s to 24h")
    .default(30 * 60_000),
  "build-cache-size": byteQuantitySchema(0, "must be a quantity such as 5Gi").default(5 * 1024 * mebibyte),
};

export function buildSettingsOf(values: z.infer<z.ZodObject<typeof buildFlagShapes>>): BuildSettings {
  return {
    memoryBytes: values["build-memory"],
    timeoutMs: values["build-timeout"],
    cacheBytes: values["build-cache-size"],
  };
}
