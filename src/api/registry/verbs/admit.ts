import { isRecord } from "../../../lib/record.ts";
import {
  type AdmissionRequest,
  admissionRequest,
  type GroupVersionKind,
  mutate,
  validate,
} from "../../admission/admission.ts";
import type { CoreRequest } from "../../core.ts";
import type { ApiObject } from "../object.ts";
import type { Registry, RequestScope } from "../registry.ts";

/**
 * Runs admission for a subresource request whose body has a different kind from the parent resource, such as a Binding,
 * an Eviction or PodExecOptions. Returns the mutated body and appends to `warnings`. Throws StatusError if the request
 * is denied.
 */
export async function admitSubresource(
  registry: Registry,
  scope: RequestScope,
  request: Pick<CoreRequest, "name" | "subresource" | "body"> & { readonly dryRun?: boolean },
  operation: "CREATE" | "CONNECT",
  objectKind: GroupVersionKind,
  warnings: string[] = [],
): Promise<ApiObject> {
  const { kind } = scope;
  const { group, version } = objectKind;
  const body = isRecord(request.body) ? request.body : {};
  const object: ApiObject = {
    ...body,
    apiVersion: group === "" ? version : `${group}/${version}`,
    kind: objectKind.kind,
    metadata: isRecord(body.metadata) ? body.metadata : {},
  };
  const admission: AdmissionRequest = admissionRequest(scope, {
    kind,
    operation,
    subresource: request.subresource,
    objectKind,
    name: request.name ?? "",
    dryRun: request.dryRun ?? false,
    object,
    old: undefined,
    warnings,
  });
  await mutate(registry.admission, admission);
  await validate(registry.admission, admission);
  return object;
}
