/** Tests the key and the database variables that a generated Dockerfile's framework gets. */
import { expect } from "bun:test";
import { frameworkComment, generatedHeading } from "../../../apps/compose/source_code/generated_dockerfile.ts";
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
  await cluster.writeProjectFiles(projectDir, laravel);
  await shop.mustRun("deploy -e APP_KEY=base64:own");
  expect((await variablesOf(shop)).APP_KEY).toBe("base64:own");
  for (const flag of ["APP_KEY=", "APP_KEY-"])
    expect((await shop.run(`deploy -e ${flag}`)).stderr).toContain("--allow");
  expect((await variablesOf(shop)).APP_KEY).toBe("base64:own");
});

scenario("a Git source gets a key too", async (shop, cluster) => {
  await shop.mustRun(`source add ${await cluster.push("shop", laravel)}`);
  expect((await variablesOf(shop)).APP_KEY).toStartWith("base64:");
});

scenario("a dry run always says which volumes are kept, and a deploy when that is new", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, laravel);
  const note = "only the volume at /data is kept. SQLite files and uploads elsewhere are lost at each restart";
  for (const flags of ["--dry-run --volume data:/data", "--volume data:/data", "--dry-run"])
    expect((await shop.run(`deploy ${flags}`)).stderr).toContain(note);
  expect((await shop.run("deploy -e A=1")).stderr).not.toContain(note);
});

scenario("without Git, what .gitignore keeps out of a repository's build is named once", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, { ...laravel, ".git": "", ".gitignore": "lib/", "a/lib/b.js": "" });
  expect((await shop.run("deploy")).stderr.match(/keeps a\/lib out of the build/g)).toHaveLength(1);
});
