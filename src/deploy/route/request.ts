import { z } from "zod";
import { badRequest } from "../../kinds/meta/status_error.ts";
import type { DeployInput } from "../read/input.ts";
import type { DeployRequest } from "./protocol.ts";

const Name = z.string().max(1024);
const File = z
  .strictObject({
    path: Name,
    text: z.string().optional(),
    base64: z.base64().optional(),
    isExecutable: z.boolean().optional(),
  })
  .refine(({ text, base64 }) => (text === undefined) !== (base64 === undefined), "expected either text or base64");
const Request = z.strictObject({
  files: z
    .array(File)
    .min(1)
    .max(500)
    .refine((files) => new Set(files.map(({ path }) => path)).size === files.length, "two files have the same path"),
  paths: z.array(Name).max(500).optional(),
  variables: z.record(Name, z.string()).optional(),
  profiles: z.array(Name).max(100).optional(),
  name: z.string().max(63).optional(),
  namespace: Name.optional(),
});
/** A valid request has about ten for each file. Validating far more would block the event loop. */
const maxValues = 10_000;

/** Throws StatusError 400. */
export function parseRequest(body: Uint8Array): DeployRequest {
  let value: unknown;
  try {
    let values = 0;
    value = JSON.parse(new TextDecoder().decode(body), (_, inner: unknown) => {
      if (++values > maxValues) throw new RangeError();
      return inner;
    });
  } catch {
    throw badRequest(`the request body must be JSON with at most ${maxValues} values`);
  }
  const { data, error } = Request.safeParse(value);
  if (data !== undefined) return data;
  const [issue] = error.issues;
  throw badRequest(`the request is invalid: ${issue?.path.join(".") || "body"}: ${issue?.message}`);
}

export function inputOf({ files, name, ...rest }: DeployRequest): DeployInput {
  const tree = files.map(({ path, text, base64 = "", isExecutable }) => {
    const bytes = text === undefined ? Buffer.from(base64, "base64") : Buffer.from(text);
    return [path, { bytes, isExecutable }] as const;
  });
  return { ...rest, files: new Map(tree), project: name || undefined };
}
