import type { RealApp } from "../real_app.ts";
import type { Visitor } from "../visitor.ts";

const [user, password] = ["ada", "made-for-the-test"];
const login = ["--user", `${user}:${password}`];

export const signUp = (visitor: Visitor) =>
  visitor.submit("/user/sign_up", { user_name: user, email: "ada@example.com", password, retype: password });

export const gitea: RealApp = {
  name: "gitea",
  images: { "gitea/gitea:1.25.4": "gitea:1.25.4", "gitea/gitea:1.25.5": "gitea:1.25.5", "postgres:15": "postgres:15" },
  webService: "server",

  async install(visitor) {
    await signUp(visitor);
  },

  async publish(visitor, title, text) {
    const repository = `/api/v1/repos/${user}/${title}`;
    await visitor.postJson("/api/v1/user/repos", { name: title, auto_init: true, default_branch: "main" }, login);
    await visitor.postJson(`${repository}/contents/log.txt`, { content: btoa(text) }, login);
    await visitor.postJson(`${repository}/issues`, { title, body: text }, login);
    return [`/${user}/${title}/raw/branch/main/log.txt`, `/${user}/${title}/issues/1`];
  },

  version: async (visitor) => /\d+\.\d+\.\d+/.exec(await visitor.read("/api/v1/version"))?.[0],
  firstVersion: "1.25.4",
  update: {
    version: "1.25.5",
    async edit(owner) {
      await owner.replace("compose.yaml", "gitea:1.25.4", "gitea:1.25.5");
      // Only the SSH port stays published, and the domain must not move to it.
      await owner.replace("compose.yaml", '      - "3000:3000"\n', "");
    },
  },

  // sshd listens, while Gitea retries its database for half a minute and then exits.
  badUpdate: {
    cause: /password authentication failed/,
    isRolledBack: true,
    edit: (owner) => owner.replace("compose.yaml", "PASSWD=made-for-the-test", "PASSWD=mistyped-secret"),
  },
};
