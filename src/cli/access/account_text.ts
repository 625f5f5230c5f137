/** Reads and describes the accounts in the server's responses. */
import { z } from "zod";
import { type AccountSummary, accessRoles, describeAccess } from "../../wherry_api/access/routes.ts";
import { printable } from "../output/table.ts";

export const Summary = z.looseObject({
  name: z.string(),
  isJob: z.boolean(),
  isOwner: z.boolean().optional(),
  access: z.array(
    z.object({
      role: z.enum(accessRoles),
      app: z.string().optional(),
      namespace: z.string().optional(),
      isGone: z.boolean().optional(),
    }),
  ),
  lastUsedAt: z.string().optional(),
  linkExpiresAt: z.string().optional(),
  passkeys: z.number(),
  tokens: z.number(),
});

export const EndedCommands = z
  .object({ processes: z.number(), unconfirmedNodes: z.array(z.string()) })
  .default({ processes: 0, unconfirmedNodes: [] });

/** Returns text such as "deploy shop, view blog". */
export const accessText = ({ access }: Pick<AccountSummary, "access">): string =>
  printable(access.map((one) => describeAccess(one) + (one.isGone ? " (removed)" : "")).join(", "));

/** Completes "ada may ...". */
export const abilityText = (account: Pick<AccountSummary, "access">): string =>
  account.access.some(({ role }) => role === "admin") ? "do everything" : accessText(account);
