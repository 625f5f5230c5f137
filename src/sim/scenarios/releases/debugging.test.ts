/** Tests the question about debugging in the owner's own image, as the commands ask it. */
import { expect } from "bun:test";
import { projectDir, scenario } from "../shop.test_support.ts";

const dockerfile = (command: string) =>
  `FROM base\nWORKDIR /app\nCOPY . .\nENV PROJECT=shop SERVICE=web\nEXPOSE 80\nCMD ${command}`;
const question = "--allow restriction:debug:web";

scenario("APP_DEBUG in .env is asked about only if the file enters the image", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, {
    Dockerfile: dockerfile("serve"),
    artisan: "",
    ".env": "APP_DEBUG=true",
  });
  const both = await shop.run("deploy --host shop.test --env-file .env");
  expect(both.stderr).toMatch(/--allow build-without:\.env.*--allow restriction:debug:web/s);
  for (const flags of ["", " --dry-run"])
    expect((await shop.run(`deploy --host shop.test --allow build-with:.env${flags}`)).stderr).toContain(question);
  expect(cluster.buildCount()).toBe(0);
  await shop.mustRun("deploy --host shop.test --allow build-without:.env");
  await shop.mustRun("deploy");
  await shop.mustRun(`deploy --allow build-with:.env ${question}`);
  await shop.mustRun("env shop KEY=1");
  await shop.mustRun("deploy");
});

scenario("wherry env asks about a variable that Django's settings read", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, {
    Dockerfile: dockerfile("gunicorn site.wsgi"),
    "site/wsgi.py": 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "site.settings")',
    "site/settings.py": 'DEBUG = os.getenv("DEBUG") == "1"',
  });
  await shop.mustRun("deploy --host shop.test");
  expect((await shop.run("env shop DEBUG=1")).stderr).toContain(question);
  await shop.mustRun(`env shop DEBUG=1 ${question}`);
  await shop.mustRun("deploy");
});

scenario("Django's default is asked about if the .env that turns debugging off is left out", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, {
    Dockerfile: dockerfile("gunicorn site.wsgi"),
    "site/wsgi.py": 'os.environ.setdefault("DJANGO_SETTINGS_MODULE", "site.settings")',
    "site/settings.py": 'load_dotenv()\nDEBUG = os.getenv("DEBUG", "True") == "True"',
    ".env": "DEBUG=False",
  });
  const undecided = await shop.run("deploy --host shop.test");
  expect(undecided.stderr).toContain("--allow build-without:.env");
  expect(undecided.stderr).not.toContain(question);
  for (const flags of ["", " --dry-run"])
    expect((await shop.run(`deploy --host shop.test --allow build-without:.env${flags}`)).stderr).toContain(question);
  await shop.mustRun("deploy --host shop.test --allow build-with:.env");
});

scenario("a published port is asked about until a password closes it", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, {
    Dockerfile: dockerfile("serve"),
    "compose.yaml": `services: {web: {build: ., restart: always, ports: ["5000:80"], environment: {APP_DEBUG: "\${ON:-0}"}}}`,
  });
  await shop.mustRun("deploy");
  expect((await shop.run("deploy -e ON=1")).stderr).toContain(question);
  await shop.mustRun("deploy -e ON=1 --host shop.test --password ann:long-secret-1");
  await shop.mustRun("deploy");
});
