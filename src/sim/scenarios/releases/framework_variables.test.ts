/** Tests the key and the database variables that a generated Dockerfile's framework gets. */
import { expect } from "bun:test";
import { frameworkComment, generatedHeading } from "../../../apps/compose/source_code/generated_dockerfile.ts";
import { aliasComment } from "../../../apps/compose/source_code/java_tables.ts";
import { projectDir, type Shop, scenario } from "../shop.test_support.ts";

// A saved copy, because the simulated builder cannot run the recipe.
const laravel = { Dockerfile: `${generatedHeading}\n${frameworkComment("laravel", false)}\nFROM php\nEXPOSE 80\n` };

async function variablesOf(shop: Shop): Promise<Record<string, string>> {
  const get = async (what: string) => JSON.parse(await shop.mustRun(`get ${what} -n shop -o json`));
  const values: Record<string, string> = {};
  for (const { name, value, valueFrom } of (await get("deployment web")).spec.template.spec.containers[0].env)
    values[name] = value ?? atob((await get(`secret ${valueFrom.secretKeyRef.name}`)).data[name]);
  return values;
}

async function deployWithPostgres(shop: Shop): Promise<Record<string, string>> {
  const { docker } = shop.cluster.node;
  docker.addRegistryImage("postgres:17-trixie");
  for (const check of ["pg_isready", "/bin/sh"]) docker.programs.set(check, () => ["sim", "exit", "0"]);
  await shop.mustRun("deploy --with postgres");
  return variablesOf(shop);
}

scenario("Laravel's key is generated once, and every way to deploy keeps it", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { ...laravel, ".env": "APP_KEY=\nA=1\n" });
  await shop.mustRun("deploy --dry-run");
  expect(await shop.mustRun("get secrets -A")).not.toContain("generated");
  await shop.mustRun("deploy");
  const { APP_KEY, ...others } = await variablesOf(shop);
  expect(APP_KEY).toMatch(/^base64:[\w+/]{43}=$/);
  expect(Object.keys(others).join()).not.toContain("SERVICE_");
  for (const line of ["deploy --env-file .env", "deploy --name shop --saved-files -e B=2", "rollback shop"]) {
    await shop.mustRun(line);
    expect((await variablesOf(shop)).APP_KEY, line).toBe(APP_KEY);
  }
  await shop.deploy(laravel, { name: "shop", variables: { APP_KEY: "", A: "1" } });
  expect((await variablesOf(shop)).APP_KEY).toBe(APP_KEY);

  await shop.mustRun("delete secret wherry-generated-shop -n shop");
  expect((await shop.run("deploy")).stderr).toContain("SERVICE_REALBASE64_APPKEY has no value");
});

scenario("the owner's key is used, and is not replaced without a question", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { ...laravel, ".env": "APP_KEY=base64:laptop\n" });
  await shop.mustRun("deploy -e APP_KEY=base64:own");
  expect((await variablesOf(shop)).APP_KEY).toBe("base64:own");
  const changes = ["deploy -e APP_KEY=", "deploy -e APP_KEY-", "deploy --env-file .env", "env shop --env-file .env"];
  for (const line of changes) {
    const { stderr } = await shop.run(line);
    expect(stderr, line).toMatch(/set APP_KEY to its current value.*--allow blank:web:APP_KEY/s);
    expect(stderr, line).not.toContain("SERVICE_");
  }
  await shop.mustRun("deploy --env-file .env -e APP_KEY=base64:own");
  expect((await variablesOf(shop)).APP_KEY).toBe("base64:own");
  await shop.mustRun("deploy -e APP_KEY- --allow blank:web:APP_KEY");
  expect((await variablesOf(shop)).APP_KEY).toMatch(/^base64:[\w+/]{43}=$/);
});

scenario("a Git source gets a key too", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("shop", laravel)}`);
  expect((await variablesOf(shop)).APP_KEY).toStartWith("base64:");
});

scenario("a dry run always says which volumes are kept, and a deploy when that is new", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, laravel);
  const note =
    "only the volume at /data is kept. SQLite files, uploads and other files in any other directory are lost";
  for (const flags of ["--dry-run --volume data:/data", "--volume data:/data", "--dry-run"])
    expect((await shop.run(`deploy ${flags}`)).stderr).toContain(note);
  expect((await shop.run("deploy -e A=1")).stderr).not.toContain(note);
});

scenario("without Git, what .gitignore keeps out of a repository's build is named once", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { ...laravel, ".git": "", ".gitignore": "lib/", "a/lib/b.js": "" });
  expect((await shop.run("deploy")).stderr.match(/keeps a\/lib out of the build/g)).toHaveLength(1);
});

scenario("a developer's .env replaces neither the key nor the database without a question", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { ...laravel, ".env": "APP_KEY=base64:laptop\nDB_CONNECTION=sqlite\n" });
  const given = await deployWithPostgres(shop);
  const { stderr } = await shop.run("deploy --env-file .env");
  expect(stderr).toMatch(/-e APP_KEY-.*-e DB_CONNECTION-/s);
  expect(await variablesOf(shop)).toEqual(given);
  const advised = await shop.run("deploy --env-file .env -e APP_KEY- -e DB_CONNECTION-");
  expect(advised.stderr).not.toMatch(/error|no saved value/);
  await shop.mustRun(`deploy -e APP_KEY=${given.APP_KEY} -e DB_CONNECTION=pgsql`);
  expect(await variablesOf(shop)).toEqual(given);
  await shop.mustRun("deploy -e DB_HOST=elsewhere --allow blank:web:postgres");
  expect((await variablesOf(shop)).DB_URL).toBeUndefined();
});

scenario("a saved Dockerfile that has lost its comments does not drop what was given", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, laravel);
  const given = await deployWithPostgres(shop);
  for (const Dockerfile of [`# syntax=docker/dockerfile:1\n${laravel.Dockerfile}`, "FROM php\nEXPOSE 80\n"]) {
    await cluster.writeProjectFiles(projectDir, { Dockerfile });
    expect((await shop.run("deploy")).stderr).toMatch(/APP_KEY that Wherry gave.*DB_URL.*# Framework/s);
  }
  expect(await variablesOf(shop)).toEqual(given);
});

scenario("debugging is warned of when only a variable changes", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, laravel);
  await shop.mustRun("deploy");
  expect((await shop.run("env shop APP_ENV=local")).stderr).toMatch(/APP_ENV=local .*visitor/);
});

scenario("an app with a volume is told once that its new database is empty", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, laravel);
  await shop.mustRun("deploy --volume storage:/app/storage");
  expect((await shop.run("deploy --dry-run --with postgres")).stderr).toContain("starts empty");
  await deployWithPostgres(shop);
  expect((await shop.run("deploy --dry-run --with postgres")).stderr).not.toContain("starts empty");
});

const springFrom = (...lines: string[]) => ({
  Dockerfile: [
    generatedHeading,
    frameworkComment("spring", false),
    "FROM eclipse-temurin",
    ...lines,
    "EXPOSE 80\n",
  ].join("\n"),
});
const ddl = "SPRING_JPA_HIBERNATE_DDL_AUTO";

scenario("no way to set a variable drops a Java app's tables without a question", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, springFrom(aliasComment("DDL", ddl)));
  await deployWithPostgres(shop);
  const expectQuestion = async (line: string, name: string) => {
    const before = await variablesOf(shop);
    expect((await shop.run(line)).stderr, line).toContain(`--allow tables:web:${name}`);
    expect(await variablesOf(shop)).toEqual(before);
  };
  await expectQuestion(`deploy -e ${ddl}=create-drop`, ddl);
  await expectQuestion("env shop DDL=create", "DDL");
  await shop.mustRun("env shop DDL=create --allow tables:web:DDL");
  await expectQuestion("env shop A=1", "DDL");
  await shop.mustRun("env shop DDL=update");
  await expectQuestion("rollback shop", "DDL");
  await shop.mustRun("rollback shop --allow tables:web:DDL");

  const pom = "<project><parent><groupId>org.springframework.boot</groupId></parent></project>";
  await cluster.writeProjectFiles(projectDir, { "pom.xml": pom });
  await expectQuestion(`deploy -f pom.xml --dry-run -e ${ddl}=create`, ddl);
  const upload = { name: "shop", paths: ["pom.xml"], databases: { postgres: "" }, variables: { [ddl]: "create" } };
  expect(await shop.deploy({ "pom.xml": pom }, upload).catch(String)).toContain(`value of ${ddl} that deletes`);
});

scenario("a variable that drops tables is only warned of until the app has a database", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, springFrom());
  const first = await shop.run(`deploy -e ${ddl}=create`);
  expect(first).toMatchObject({ code: 0, stderr: expect.stringContaining(`${ddl}=create deletes`) });
  expect((await deployWithPostgres(shop))[ddl]).toBe("create");
});
