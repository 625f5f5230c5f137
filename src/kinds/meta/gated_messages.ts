/** Messages of fields whose feature gate is off (`disabledGate` in schema.ts). They are decoded, and never stored. */
import { message, required, string } from "../schema.ts";

export const ShardInfo = message("io.k8s.apimachinery.pkg.apis.meta.v1.ShardInfo", {
  selector: required(1, string),
});
