import { eventually } from "../../e2e/support/command.ts";
import type { RealApp } from "../real_app.ts";

const migration = `from alembic import op

revision = "second"
down_revision = "first"

def upgrade():
    op.execute("ALTER TABLE notes ADD author text")
`;

export const fastapi: RealApp = {
  name: "fastapi",
  images: { "fastapi:1": "fastapi:1", "postgres:15": "postgres:15", "redis:7": "redis:7" },
  webService: "web",

  async publish(visitor, title, text) {
    const path = `/notes/${title}`;
    await visitor.postJson(path, { body: text });
    await eventually("the worker to save the note", async () => (await visitor.read(path)).includes(text), 120_000);
    return [path];
  },

  version: async (visitor) => /(\w+) edition/.exec(await visitor.read("/"))?.[1],
  firstVersion: "First",
  update: {
    version: "Second",
    async edit(owner) {
      await owner.replace("main.py", "First edition", "Second edition");
      await owner.write("migrations/versions/second.py", migration);
    },
  },

  // The migration step has run, but the old version keeps serving, because the new one never passes.
  badUpdate: {
    cause: /\b500\b/,
    isRolledBack: true,
    edit: (owner) => owner.replace("main.py", "count(*) FROM notes", "count(*) FROM ntoes"),
  },
};
