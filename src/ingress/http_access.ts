/** The filters of a route that decide whether a request is served. */
export type HttpAccessFilter =
  /** Only these clients; others get 403. CIDRs, IPv4. */
  | { readonly type: "sources"; readonly allowed: readonly string[] }
  /** Lines of an htpasswd file: bcrypt, {SHA} or apr1. 401 with the realm. */
  | { readonly type: "basicAuth"; readonly realm: string; readonly users: readonly string[] };

export const accessFilterTypes: readonly string[] = ["sources", "basicAuth"] satisfies HttpAccessFilter["type"][];
