/** The routes that list the logins of an account, and end one. Each person may use them for their own account. */
import { authorize } from "../../api/authorization.ts";
import { jsonResponse, methodNotAllowed } from "../../api/http/respond.ts";
import type { Account } from "../../cluster/access/account.ts";
import { loginsOf, withoutLogin } from "../../cluster/access/logins.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { loginIdKey } from "../../wherry_api/access/names.ts";
import { accountsPath } from "../../wherry_api/access/routes.ts";
import type { Caller, CallerRoute } from "../api/caller_routes.ts";
import { accountNotFound, pathSegmentsOf } from "./account_path.ts";
import type { AccessContext } from "./api_location.ts";
import { endCommands, mayRunCommands } from "./end_commands.ts";

export function loginRoutes(context: AccessContext): CallerRoute[] {
  const { api, clock, log } = context;
  const findAccount = async ({ identity }: Caller, verb: string, name: string): Promise<Account> => {
    const own = await api.accounts.ofUser(identity);
    if (own?.isJob === false && own.name.toLowerCase() === name.toLowerCase()) return own;
    authorize(api.core.authorizer, { identity, verb, group: "wherry", resource: "accounts", name });
    return (await api.accounts.byName(name)) ?? Promise.reject(accountNotFound(name));
  };
  return [
    {
      path: `${accountsPath}/:name/logins`,
      async handle(request, caller) {
        if (request.method !== "GET") throw methodNotAllowed();
        const [name = ""] = pathSegmentsOf(request);
        const logins = loginsOf(await findAccount(caller, "list", name), clock.now());
        const currentId = caller.identity.extra?.[loginIdKey]?.[0];
        const items = logins.map((login) => (login.id === currentId ? { ...login, isCurrent: true } : login));
        return jsonResponse(200, { items });
      },
    },
    {
      path: `${accountsPath}/:name/logins/:id`,
      async handle(request, caller) {
        if (request.method !== "DELETE") throw methodNotAllowed();
        const [name = "", , loginId = ""] = pathSegmentsOf(request);
        const account = await findAccount(caller, "delete", name);
        const login = loginsOf(account, clock.now()).find(({ id }) => id === loginId);
        if (login === undefined) {
          const message = `${account.name} has no login ${JSON.stringify(loginId)}. To list the logins, run: wherry access list ${account.name}`;
          throw new StatusError(404, "NotFound", message, {});
        }
        await api.accounts.update(account.id, (current) => withoutLogin(current, loginId));
        log.info("a login was ended", { user: account.name, kind: login.kind, by: caller.identity.name });
        const mayHaveCommands = login.kind !== "link" && account.grants.some(mayRunCommands);
        const endedCommands = mayHaveCommands
          ? await endCommands(context, { accountId: account.id, loginId })
          : undefined;
        return jsonResponse(200, { ...login, endedCommands });
      },
    },
  ];
}
