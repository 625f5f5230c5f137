/** Tests the questions and the finding about what an app gives away, as the commands show them. */
import { expect } from "bun:test";
import { recordKey, recordLabel } from "../../../apps/model/record/keys.ts";
import type { Finding } from "../../../health/diagnosis/finding.ts";
import { composeFile, projectDir, scenario, service } from "../shop.test_support.ts";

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

scenario("the advice about a developer's .env leads to no second question", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, {
    Dockerfile: dockerfile("serve"),
    artisan: "",
    ".env": "APP_DEBUG=true\r\nAPP_KEY=made-up\r\n",
  });
  const { stderr } = await shop.run("deploy --host shop.test");
  await shop.mustRun(`deploy --host shop.test ${/To leave it out, add: (.*)/.exec(stderr)?.[1]}`);
  expect(await shop.mustRun("env shop")).toContain("APP_KEY");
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

scenario("a web server on the project's directory is asked about once", async (shop, cluster) => {
  // The word httpd makes the simulated program count as a web server.
  const command = "sim listen 0.0.0.0:80 200 print httpd";
  const web = service("web", { command, ports: ["8080:80"], volumes: [".:/www:ro"] });
  await cluster.writeProjectFiles(projectDir, { ...composeFile(web), ".env": "TOKEN=made-up" });
  for (const line of ["deploy", "compose up -d", "apply -f compose.yaml"])
    expect((await shop.run(line)).stderr).toContain("--allow restriction:secrets:web");
  await shop.mustRun("deploy --allow restriction:secrets:web");
  await shop.mustRun("deploy");
});

scenario("doctor names an image that an earlier version has generated, until its next build", async (shop, cluster) => {
  const commands = async () => {
    // The simulator cannot inspect a host, so the command looks only at the cluster.
    const findings: Finding[] = JSON.parse((await shop.run("doctor --data-dir /none -o json")).stdout);
    return findings.filter(({ id }) => id === "DebuggingMayBeOn").map(({ command }) => command);
  };
  const project = { "requirements.txt": "flask", "app.py": "app = Flask(__name__)" };
  await cluster.writeProjectFiles(projectDir, project);
  await shop.mustRun("deploy");
  expect(await commands()).toEqual([]);

  const { items } = JSON.parse(await shop.mustRun(`get configmaps -n shop -l ${recordLabel} -o json`));
  const [{ metadata, data }] = items;
  const earlierRecord = JSON.stringify({ ...JSON.parse(data[recordKey]), debugRules: undefined });
  const patch = JSON.stringify({ data: { [recordKey]: earlierRecord } });
  await cluster.writeProjectFiles(projectDir, { ...project, "patch.json": patch });
  await shop.mustRun(`patch configmap ${metadata.name} -n shop --patch-file patch.json`);
  await shop.mustRun("env shop KEY=1");
  const [command = ""] = await commands();
  await shop.mustRun(command.replace(/^wherry | +#.*/g, ""));
  expect(await commands()).toEqual([]);
});
