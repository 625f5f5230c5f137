/** The bodies of the console's sign-in requests. */
import { z } from "zod";

/**
 * A random ID that the browser generates on each page load. A code or an invitation normally works only once, but a
 * request with the same `page` may use it again, so that the browser can retry.
 */
const page = z.string().optional();

export const InvitationRequest = z.object({ invitation: z.string(), page });

const PasskeyAssertion = z.object({
  id: z.string(),
  rawId: z.string(),
  type: z.literal("public-key"),
  response: z.object({
    clientDataJSON: z.string(),
    authenticatorData: z.string(),
    signature: z.string(),
    userHandle: z.string(),
  }),
});
export type PasskeyAssertion = z.infer<typeof PasskeyAssertion>;

export const SignInRequest = z.union([
  z.object({ code: z.string(), page }),
  z.object({ token: z.string().trim().min(1) }),
  InvitationRequest,
  z.object({ passkey: PasskeyAssertion }),
]);
export type SignInRequest = z.infer<typeof SignInRequest>;
