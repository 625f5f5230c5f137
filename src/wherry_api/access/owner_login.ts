/** `POST ownerLoginPath`, which `wherry connect` sends on a server, over SSH. */
import { z } from "zod";

export const OwnerLoginRequest = z.object({
  /** The name of a new account: USER@HOSTNAME. It leaves room for a number. */
  name: z.string().regex(/^[A-Za-z0-9][\w.-]{0,23}@[\w.-]{1,32}$/),
  device: z.string().max(255),
  /** The accounts that the computer's kubeconfig names. The first that exists in this cluster gets the new secret. */
  accountIds: z.array(z.string()).max(200),
});
export type OwnerLoginRequest = z.infer<typeof OwnerLoginRequest>;

export const OwnerLogin = z.object({ accountId: z.string(), name: z.string(), token: z.string(), isNew: z.boolean() });
export type OwnerLogin = z.infer<typeof OwnerLogin>;
