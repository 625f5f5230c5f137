import { deepFreeze } from "../object.ts";

/** A metav1.Status for a successful request that returns no object. For a create, it includes the status code. */
export function successStatus(details?: Readonly<Record<string, unknown>>, code?: 201): unknown {
  return deepFreeze({
    kind: "Status",
    apiVersion: "v1",
    metadata: {},
    status: "Success",
    ...(details === undefined ? {} : { details }),
    ...(code === undefined ? {} : { code }),
  });
}
