import { expect, test } from "bun:test";
import { realRandom } from "../../env/real/random.ts";
import { nativeHash } from "./password_hashes.ts";
import { setPassword } from "./passwords.ts";

test.each([
  [["app"], ["reports", "app"]],
  [["root"], ["reports", "root"]],
  [
    ["root", "app"],
    ["reports", "root", "app"],
  ],
])(
  "of accounts with one password, a change for %j leaves those with a variable of their own",
  async (users, changed) => {
    const accounts = ["root", "app", "reports"].map((user) => ({ user, host: "%", hash: nativeHash("changeme") }));
    async function* exec() {
      yield Buffer.from(accounts.map((one) => JSON.stringify(one)).join("\n"));
    }
    const logins = ["root", "app"].map((user) => ({ user, password: "changeme" }));
    const change = { users, password: "new", earlier: ["changeme"] };
    expect(await setPassword(exec, "mariadb", realRandom, logins, change)).toEqual(changed);
  },
);
