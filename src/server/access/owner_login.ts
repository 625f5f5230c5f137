/** Creates the login of one of the owner's computers, for `wherry connect`. */
import { type Account, type Grant, keyOfName } from "../../cluster/access/account.ts";
import type { Accounts } from "../../cluster/access/accounts.ts";
import { loginIdOf } from "../../cluster/access/logins.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { OwnerLogin, OwnerLoginRequest } from "../../wherry_api/access/owner_login.ts";
import type { Caller } from "../api/caller_routes.ts";
import type { AccessContext } from "./api_location.ts";
import { createBinding } from "./bindings.ts";
import { endCommands } from "./end_commands.ts";

/** A computer that has an account keeps it, because its Git sources deploy with the account's grant. */
export async function createOwnerLogin(
  context: AccessContext,
  caller: Caller,
  request: OwnerLoginRequest,
): Promise<OwnerLogin> {
  const { api, log } = context;
  const existing = await findOwnerAccount(api.accounts, request);
  const account = existing ?? (await newAccount(context, caller, request.name));
  const { id, name } = account;
  for (const grant of account.grants) await createBinding(api.admin, name, grant);
  const { token, stored } = api.accounts.newToken(account, "login", request.device);
  await api.accounts.save(name, (current) => {
    if (current?.id !== existing?.id)
      throw new StatusError(409, "Changed", `${name} was invited or revoked at the same time. Try again`, {});
    const base = current ?? account;
    return { ...base, tokens: [...base.tokens.filter(({ kind }) => kind !== "login"), stored] };
  });
  // The earlier secret may have leaked.
  for (const replaced of existing?.tokens.filter(({ kind }) => kind === "login") ?? [])
    await endCommands(context, { accountId: id, loginId: loginIdOf(replaced) });
  log.info("a computer was connected", { user: name, by: caller.identity.name });
  return { accountId: id, name, token, isNew: existing === undefined };
}

async function findOwnerAccount(
  accounts: Accounts,
  { accountIds, name }: OwnerLoginRequest,
): Promise<Account | undefined> {
  for (const id of accountIds) {
    const account = await accounts.byId(id);
    if (account?.isOwner) return account;
  }
  // A computer that has signed out has no token that names its account.
  const namesake = await accounts.byName(name);
  return namesake?.isOwner && namesake.tokens.length === 0 ? namesake : undefined;
}

/** Two computers can have the same user and hostname, so a name that is taken gets a number. */
async function newAccount({ api, clock, random }: AccessContext, caller: Caller, wantedName: string): Promise<Account> {
  const taken = new Set((await api.accounts.list()).map((one) => one.name.toLowerCase()));
  let name = wantedName;
  for (let number = 2; taken.has(name.toLowerCase()); number++) name = `${wantedName}-${number}`;
  const grant: Grant = { id: random.bytes(8).toHex(), role: "admin" };
  return {
    version: 1,
    id: keyOfName(name) + random.bytes(16).toHex(),
    name,
    isJob: false,
    isOwner: true,
    invitedBy: caller.identity.name,
    createdAt: new Date(clock.now()).toISOString(),
    grants: [grant],
    links: [],
    tokens: [],
    passkeys: [],
  };
}
