import { expect, test } from "bun:test";
import { Cluster } from "../../check/cluster.test_support.ts";
import { djangoKey } from "../../compose/source_code/frameworks.ts";
import { seededRandom } from "../../deploy/route/seed.ts";
import { loadApp } from "../load_app.ts";
import { readInThisProcess } from "../resolve_bundle.ts";

const django = {
  "requirements.txt": "Django",
  "manage.py": 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")',
  "shop/wsgi.py": "",
  "shop/settings.py": 'SECRET_KEY = "django-insecure-a"',
};

async function load(cluster: Cluster, texts: Record<string, string>, variables: Record<string, string> = {}) {
  const files = new Map(Object.entries(texts).map(([path, text]) => [path, { bytes: Buffer.from(text) }]));
  const app = await loadApp(cluster.api, {
    read: (choices) => readInThisProcess({ files, project: "shop", ...choices }),
    stored: async () => ({ definition: { files: [], settings: {} } }),
    variables,
    isNew: () => false,
    isRemoved: () => false,
    generated: { random: seededRandom("seed") },
    namespace: "shop",
  });
  const { bundle } = await app.bundleWith();
  const hasKey = JSON.stringify(bundle.manifests.map(({ object }) => object)).includes(djangoKey.name);
  return { bundle, hasKey, codes: bundle.fileNotes?.map(({ code }) => code) };
}

test("a new Django app gets a key, and changing that key is a hazard", async () => {
  const cluster = new Cluster();
  const { bundle, hasKey, codes } = await load(cluster, django);
  expect(bundle.generated?.[djangoKey.generated]).toMatch(/^[\da-f]{64,}$/);
  expect(hasKey).toBe(true);
  expect(codes).not.toContain("DjangoSecretKey");
  await cluster.deploy({}, bundle);
  const changed = await load(cluster, django, { [djangoKey.name]: "other" });
  expect((await cluster.plan({}, changed.bundle)).hazards.map(({ id }) => id)).toEqual([`blank:web:${djangoKey.name}`]);
});

test("an app that has run keeps the key in its settings, even if it has no variables", async () => {
  const cluster = new Cluster();
  await cluster.deploy({}, (await load(cluster, { Dockerfile: "FROM a\nENV PORT=80\nEXPOSE 80" })).bundle);
  const { bundle, hasKey, codes } = await load(cluster, django);
  expect(bundle.generated).toEqual({});
  expect(hasKey).toBe(false);
  expect(codes).toContain("DjangoSecretKey");
});
