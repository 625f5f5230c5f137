import { deepFreeze } from "../object.ts";

/** metav1.Status for a request that has nothing else to show. Of a create it repeats the code. */
export function success(details?: Readonly<Record<string, unknown>>, code?: 201): unknown {
  return deepFreeze({
    kind: "Status",
    apiVersion: "v1",
    metadata: {},
    status: "Success",
    ...(details === undefined ? {} : { details }),
    ...(code === undefined ? {} : { code }),
  });
}
