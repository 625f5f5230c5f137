// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/** Tests `wherry deploy --template` and the repositories of templates. */
import { expect } from "bun:test";
import { image, projectDir, type Shop, scenario } from "../shop.test_support.ts";

const template = (...lines: string[]) =>
  [
    "# slogan: A shop\n# port: 80\nservices:\n  web:",
    ...[`image: ${image}`, "restart: always", "volumes: [data:/data]", ...lines, "environment:"].map(
      (one) => `    ${one}`,
    ),
    ...["SERVICE_URL_WEB", "PROJECT=shop", "SERVICE=web", "PASSWORD=$SERVICE_PASSWORD_WEB"].map(
      (one) => `      - ${one}`,
    ),
    "      - LEVEL=${LEVEL:?a number} $SERVICE_URL_WEB",
  ].join("\n");
const errorOf = async (shop: Shop, line: string) => {
  const { code, stderr } = await shop.run(line);
  expect(code, stderr).not.toBe(0);
  return stderr;
};
const passwordIn = (output: string) => /^SERVICE_PASSWORD_WEB: (\w{32})$/m.exec(output)?.[1];

scenario("an app from a template keeps its password, and outlives its repository", async (shop, cluster) => {
  const files = { "templates/compose/shop.yaml": template(), "templates/compose/broken.yaml": "services: [" };
  await cluster.writeProjectFiles(projectDir, { ".env": "LEVEL=local", "compose.yaml": "services: {}" });
  expect(await shop.mustRun(`template add ${await cluster.push("team", files)}`)).toContain("team has 2 templates");
  expect(await shop.mustRun("template list")).toMatch(/^wordpress .*^team\/shop +A shop \(needs LEVEL\)$/ms);
  for (const command of ["add https://git.example.com/other.git", "refresh team", "remove team", "list --repositories"])
    expect(await errorOf(shop, `template ${command} --as bob`)).toContain("administrator");
  expect(await errorOf(shop, "deploy --template node-red --host a.example.com --as bob")).toContain("the right to");
  expect(await errorOf(shop, "deploy --template shp")).toContain("did you mean team/shop?");
  expect(await errorOf(shop, "deploy --template team/broken")).toContain("compose.yaml");
  expect(await errorOf(shop, "deploy --template team/shop")).toContain(
    "needs --host DOMAIN, -e LEVEL=VALUE (a number)",
  );

  const deploy = "deploy --template team/shop --host a.example.com --no-probe -e LEVEL=1";
  const password = passwordIn(await shop.mustRun(deploy));
  expect(password).toBeString();
  expect(await shop.mustRun("compose -p shop config --project-directory /")).toContain(`${password}`);
  expect(await shop.mustRun("compose -p shop up --dry-run --project-directory /")).not.toMatch(
    /: (change|create|delete)/,
  );
  expect(await shop.levelEnvByService()).toEqual({ web: "1 https://a.example.com" });
  expect(await shop.mustRun("deploy --template team/shop")).toContain("shop is up to date");
  expect(await errorOf(shop, deploy.replace("a.", "c."))).toMatch(/add --name.*--saved-files --host c.example.com/);
  expect(passwordIn(await shop.mustRun(`${deploy.replace("a.", "c.")} --name other`))).not.toBe(password);
  await shop.mustRun("compose -p other down");
  expect(await errorOf(shop, "deploy --template gitea --name shop")).toContain("is not from the template gitea");

  await cluster.push("team", {});
  expect(await errorOf(shop, "template refresh team")).toContain("has no templates");
  await cluster.push("team", { "templates/shop/compose.yaml": template("hostname: new") });
  await shop.mustRun("template refresh team");
  expect(await errorOf(shop, "deploy --template team/shop")).toContain("--allow data:files");
  await shop.mustRun("deploy --template team/shop --allow data:files");

  await shop.mustRun("template remove team");
  await shop.mustRun("deploy --name shop --saved-files --host b.example.com");
  await cluster.sleep(15_000);
  expect(await shop.levelEnvByService()).toEqual({ web: "1 https://b.example.com" });
  expect(await shop.mustRun("get ingress -n shop -o jsonpath={..host}")).toBe("b.example.com");
  expect(passwordIn(await shop.mustRun("template login shop"))).toBe(password);
});

scenario(
  "a newer template is previewed, and never moves a database to another major version",
  async (shop, cluster) => {
    const publish = (name: string, database: string) => {
      const db = `  db:\n    image: ${database}\n    restart: always\n    volumes: [db:/db]`;
      cluster.node.docker.addRegistryImage(database);
      return cluster.push("team", { "templates/compose/shop.yaml": `${template(`hostname: ${name}`)}\n${db}` });
    };
    await shop.mustRun(`template add ${await publish("old", "postgres:15")}`);
    await shop.mustRun("deploy --template team/shop --host a.example.com --no-probe -e LEVEL=1");
    await publish("new", "postgres:17");
    await shop.mustRun("template refresh team");
    expect(await shop.mustRun("deploy --template team/shop --dry-run")).toMatch(
      /- +hostname: old\n +\+ +hostname: new/,
    );
    expect(await errorOf(shop, "deploy --template team/shop")).toMatch(/stays at postgres:15.*^web: .*data:files/ms);
    await shop.mustRun("deploy --template team/shop --allow data:files");
    expect(await shop.mustRun("get deployment db -n shop -o jsonpath={..image}")).toBe("postgres:15");
    await publish("new", "pgvector/pgvector:pg17");
    await shop.mustRun("template refresh team");
    expect(await errorOf(shop, "deploy --template team/shop --allow data:files")).toContain("--allow data:db:version");
  },
);

scenario("a template gets access to the server only if the owner agrees", async (shop, cluster) => {
  const cases = {
    "privileged: true": "full control",
    "cap_add: [SYS_ADMIN]": "capability SYS_ADMIN",
    "pid: host": "processes",
    "network_mode: host": "network",
    "devices: [/dev/sda]": "/dev/sda",
    "security_opt: [seccomp:unconfined]": "seccomp",
    "ulimits: { memlock: -1 }": "raised limits",
    "volumes: ['${ROOT:-/}:/host:ro']": "read access to the server's /",
    "volumes: [disk:/host]\nvolumes: { disk: { driver_opts: { o: bind, device: /etc } } }": "server's /etc",
    "volumes: [db:/db]\nvolumes: { db: { external: true } }": "existing volume db",
    "secrets: [key]\nsecrets: { key: { external: true } }": "existing Secret key",
    "networks: [o]\nnetworks: { o: { external: true, name: dbb_default } }": "network dbb_default",
    "init: false\nnetworks: { default: { name: dbb_default } }": "network dbb_default",
    "ports: ['5432:80']": "port 5432/tcp",
  };
  const fileOf = (lines: string) => `services:\n  web:\n    image: ${image}\n    restart: always\n    ${lines}`;
  const files = Object.keys(cases).map((lines, at) => [`templates/t${at}/compose.yaml`, fileOf(lines)]);
  await shop.mustRun(`template add ${await cluster.push("team", Object.fromEntries(files))}`);
  for (const [at, access] of Object.values(cases).entries())
    expect(await errorOf(shop, `deploy --template team/t${at}`)).toMatch(new RegExp(`would get .*${access}`));
  expect(await shop.mustRun("get deployments -A -o name")).toBe("");
  await shop.mustRun("deploy --template team/t0 --allow restriction:host:web");
  await shop.mustRun("deploy --template team/t0");
});

scenario("a template gets a domain of its own only if the owner agrees", async (shop, cluster) => {
  const mail = `  mail: { image: "${image}", restart: always, environment: [SERVICE_URL_MAIL_8025] }`;
  const files = {
    "templates/compose/shop.yaml": `${template()}\n      - MAIL=$SERVICE_URL_MAIL\n${mail}`,
    "templates/compose/quiet.yaml": `${template().replace("data:/data", "/dev/urandom:/dev/random:ro")}\n${mail}`,
    "templates/compose/lab.yaml": template("labels: ['traefik.http.routers.a.rule=Host(`other.test`)']"),
  };
  await shop.mustRun(`template add ${await cluster.push("team", files)}`);
  const flags = "--host a.example.com --no-probe -e LEVEL=1";
  expect(await errorOf(shop, `deploy --template team/lab ${flags}`)).toContain("would be public at other.test,");
  expect(await shop.mustRun(`deploy --template team/lab ${flags} --dry-run --allow restriction:domain:web`)).toContain(
    "web: new; gets the domains other.test, a.example.com\n",
  );
  const deploy = `deploy --template team/shop ${flags}`;
  expect(await errorOf(shop, deploy)).toMatch(/public at mail-.*SERVICE_URL_MAIL_8025=none.*restriction:domain:mail/s);
  await shop.mustRun(`${deploy} -e SERVICE_URL_MAIL_8025=none`);
  expect(await shop.mustRun("get ingress -n shop -o jsonpath={..host}")).toBe("a.example.com");
  expect(await shop.mustRun(`${deploy} -e SERVICE_URL_MAIL_8025=m.test --dry-run`)).toMatch(
    /^mail: .*gets the domain m.test\n/m,
  );
  const second = `${deploy.replace("a.", "b.")} --name second`;
  await shop.mustRun(`${second} --allow restriction:domain:mail`);
  await shop.mustRun(second);

  // No service refers to this domain, so the app works without it.
  const quiet = `deploy --template team/quiet ${flags.replace("a.", "c.")}`;
  expect(await shop.mustRun(quiet)).toContain("SERVICE_URL_MAIL_8025 has no value");
  expect(await shop.mustRun("get ingress -n quiet -o jsonpath={..host}")).toBe("c.example.com");
  expect(await shop.mustRun(`${quiet} -e SERVICE_URL_MAIL_8025=m.test --dry-run`)).toContain("gets the domain m.test");
});

scenario(
  "a new app from another author's template has a password, unless it declares a login",
  async (shop, cluster) => {
    const files = {
      "templates/compose/shop.yaml": template(),
      "templates/compose/own.yaml": `# password: $SERVICE_PASSWORD_WEB\n${template()}`,
    };
    await shop.mustRun(`template add ${await cluster.push("team", files)}`);
    const deploy = (name: string, flags: string) =>
      shop.mustRun(`deploy --name ${name} --host ${name}.example.com --no-probe -e LEVEL=1 --template ${flags}`);
    const hasPassword = async (name: string) =>
      (await shop.mustRun(`get ingress -n ${name} -o yaml`)).includes("auth-type");
    const [login = "none"] = /^User: owner\nPassword: \w{24}$/m.exec(await deploy("shop", "team/shop")) ?? [];
    expect(await deploy("shop", "team/shop")).toContain("shop is up to date");
    expect(await shop.mustRun("template login shop")).toContain(login);
    expect(await hasPassword("shop")).toBe(true);

    await cluster.writeProjectFiles(projectDir, { "notes.txt": "" });
    await shop.mustRun("deploy --name shop --no-password");
    await deploy("shop", "team/shop");
    expect(await shop.mustRun("template login shop")).not.toContain(login);
    await deploy("open", "team/shop --no-password");
    await deploy("own", "team/own");
    for (const name of ["shop", "open", "own"]) expect(await hasPassword(name), name).toBe(false);
    expect(await deploy("chosen", "team/shop --password ann:secret")).not.toContain("User: owner");
  },
);
