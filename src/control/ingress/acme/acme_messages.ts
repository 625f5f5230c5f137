/** Schemas for the parts of an ACME server's responses that Wherry uses (RFC 8555, 7.1; RFC 9773). */
import { z } from "zod";

const url = z.url({ protocol: /^https?$/ });
const Identifier = z.object({ value: z.string() });
const BasicProblem = z.object({ type: z.string().default(""), detail: z.string().optional() });

export const Problem = BasicProblem.extend({
  subproblems: z.array(BasicProblem.extend({ identifier: Identifier.optional() })).optional(),
});
export type Problem = z.infer<typeof Problem>;

export const Directory = z.object({
  newNonce: url,
  newAccount: url,
  newOrder: url,
  renewalInfo: url.optional(),
  meta: z
    .object({ externalAccountRequired: z.boolean().optional(), caaIdentities: z.array(z.string()).nullish() })
    .optional(),
});
export type Directory = z.infer<typeof Directory>;

export const Account = z.object({ contact: z.array(z.string()).nullish() });

export const Order = z.object({
  status: z.string(),
  authorizations: z.array(url),
  finalize: url,
  certificate: z.string().nullish(),
  error: Problem.nullish(),
});

export const Authorization = z.object({
  status: z.string(),
  identifier: Identifier,
  /** If true, the identifier lacks the host's "*.". */
  wildcard: z.boolean().nullish(),
  challenges: z
    .array(
      z.object({ type: z.string(), url, status: z.string(), token: z.string().optional(), error: Problem.nullish() }),
    )
    .default([]),
});

const time = z.string().transform(Date.parse).pipe(z.number());
export const RenewalInfo = z.object({
  suggestedWindow: z.object({ start: time, end: time }).refine(({ start, end }) => start <= end),
});

interface AcmeErrorDetails {
  readonly status?: number;
  readonly retryAfterMs?: number | undefined;
  readonly hostErrors?: ReadonlyMap<string, string>;
}

/** The CA rejected a request or an order. */
export class AcmeError extends Error {
  override readonly name = "AcmeError";
  /** The problem type, such as "rateLimited" or "unauthorized". Empty if the CA sent no problem document. */
  readonly type: string;
  readonly status: number | undefined;
  readonly retryAfterMs: number | undefined;
  /** The hosts that caused the error, each with its message. Empty if the error concerns the whole order. */
  readonly hostErrors: ReadonlyMap<string, string>;

  constructor(message: string, type: string, details: AcmeErrorDetails = {}) {
    super(message);
    this.type = type.split(":").at(-1) ?? "";
    this.status = details.status;
    this.retryAfterMs = details.retryAfterMs;
    this.hostErrors = details.hostErrors ?? new Map();
  }

  /** Whether the failure was on the CA's side, so that the same request may succeed soon. */
  get isTransient(): boolean {
    return (this.status ?? 0) >= 500 || ["", "badNonce", "serverInternal", "accountDoesNotExist"].includes(this.type);
  }
}

/**
 * Returns the error message for each host that an ACME problem document mentions. The hosts normally come from the
 * subproblems. If no subproblem names a host, this searches `detail` for quoted hostnames, because Let's Encrypt's
 * servers (Boulder and Pebble) report hosts that way.
 */
export function hostErrorsOf(
  { type, detail = "", subproblems = [] }: Problem,
  hosts: readonly string[],
): Map<string, string> {
  const errors = new Map<string, string>();
  if (type.endsWith(":rateLimited")) return errors;
  for (const { identifier, detail: hostDetail = detail } of subproblems)
    if (identifier !== undefined && hosts.includes(identifier.value))
      errors.set(identifier.value, `${identifier.value} was rejected: ${hostDetail}`);
  if (errors.size === 0) for (const host of hosts) if (detail.includes(`"${host}"`)) errors.set(host, detail);
  return errors;
}
