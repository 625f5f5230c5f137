import type { z } from "zod";
import { describeIssues } from "../../api/http/wherry/json_body.ts";
import { badRequest } from "../../kinds/meta/status_error.ts";

/** Throws StatusError 400 if the request's query does not fit the schema. */
export function parametersOf<T>(request: Request, schema: z.ZodType<T>): T {
  const { data, error } = schema.safeParse(Object.fromEntries(new URL(request.url).searchParams));
  if (data === undefined) throw badRequest(`the query is invalid: ${describeIssues(error?.issues ?? [])}`);
  return data;
}
