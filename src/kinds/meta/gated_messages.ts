/**
 * Schemas for fields behind a disabled feature gate (see `disabledGate` in schema.ts). These fields are decoded but
 * never stored.
 */
import { message, required, string } from "../schema.ts";

export const ShardInfo = message("io.k8s.apimachinery.pkg.apis.meta.v1.ShardInfo", {
  selector: required(1, string),
});
