import type { RealApp } from "../real_app.ts";
import type { Visitor } from "../visitor.ts";

export const [username, password] = ["ada", "made-for-the-test"];

export const migration = (previous: string, operation: string) => `from django.db import migrations, models

class Migration(migrations.Migration):
    dependencies = [("news", "${previous}")]
    operations = [migrations.${operation}]
`;

export async function csrfToken(visitor: Visitor, path: string): Promise<string> {
  return /name="csrfmiddlewaretoken" value="(\w+)"/.exec(await visitor.read(path))?.[1] ?? "";
}

export const wagtail: RealApp = {
  name: "wagtail",
  images: { "python:3": "python:3", "postgres:15": "postgres:15" },
  webService: "web",

  async install(_visitor, owner) {
    await owner.mustRun(
      ...["compose", "exec", "-T", "web", "env", `DJANGO_SUPERUSER_PASSWORD=${password}`, "python", "manage.py"],
      ...["createsuperuser", "--noinput", "--username", username, "--email", "ada@example.com"],
    );
  },

  async logIn(visitor) {
    const csrfmiddlewaretoken = await csrfToken(visitor, "/admin/login/");
    await visitor.submit("/admin/login/", { csrfmiddlewaretoken, username, password });
  },

  // A document is a row in the database and a file in the volume.
  async publish(visitor, title, text) {
    const form = "/admin/documents/multiple/add/";
    const fields = [`csrfmiddlewaretoken=${await csrfToken(visitor, form)}`, `files[]=@-;filename=${title}.txt`];
    const flags = fields.flatMap((field) => ["--form", field]);
    const response = await visitor.read(form, flags, text);
    return [`/documents/${/"doc_id": (\d+)/.exec(response)?.[1]}/${title}.txt`];
  },

  version: async (visitor) => /(\w+) edition/.exec(await visitor.read("/"))?.[1],
  firstVersion: "First",
  update: {
    version: "Second",
    async edit(owner) {
      const field = "models.TextField(null=True)";
      await owner.replace("news/views.py", "First edition", "Second edition");
      await owner.replace("news/models.py", "    title =", `    author = ${field}\n    title =`);
      await owner.write("news/migrations/0002.py", migration("0001_initial", `AddField("Story", "author", ${field})`));
    },
  },

  badUpdate: {
    cause: /relation "news_stroy" does not exist/,
    isRolledBack: false,
    edit: (owner) => owner.write("news/migrations/0003.py", migration("0002", 'RunSQL("DELETE FROM news_stroy")')),
  },
};
