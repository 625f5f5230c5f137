import { TokenRequest } from "../../../kinds/authentication/token_request.ts";
import { Scale } from "../../../kinds/autoscaling/scale.ts";
import { DeleteOptions, Status } from "../../../kinds/meta/meta.ts";
import { Eviction } from "../../../kinds/policy/eviction.ts";
import type { KindRegistry } from "../../../kinds/registry.ts";
import type { Message } from "../../../kinds/schema.ts";

/** Kinds that appear in request or response bodies but are never stored. */
const unstoredKinds: Readonly<Record<string, Message>> = {
  "autoscaling/v1/Scale": Scale,
  "policy/v1/Eviction": Eviction,
  "v1/Status": Status,
  "authentication.k8s.io/v1/TokenRequest": TokenRequest,
};

/** The schema for a body's apiVersion and kind. DeleteOptions is registered in every group. */
export function schemaOf(kinds: KindRegistry, apiVersion: string, kind: string): Message | undefined {
  if (kind === "DeleteOptions") return DeleteOptions;
  return kinds.byKind(apiVersion, kind)?.schema ?? unstoredKinds[`${apiVersion}/${kind}`];
}
