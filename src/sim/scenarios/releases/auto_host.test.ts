/** Tests `--host auto` and the apps domain, from every entry point. */
import { expect } from "bun:test";
import { Job } from "../access/people.test_support.ts";
import { composeFile, image, projectDir, type Shop, scenario, service } from "../shop.test_support.ts";

const files = composeFile(service("web", { expose: [80] }));
const urlsOf = async (shop: Pick<Shop, "run">, line: string) => {
  const { code, stdout, stderr } = await shop.run(line);
  expect(code, `${line}: ${stderr}`).toBe(0);
  return stdout.match(/^https?:\S+/gm) ?? [];
};

scenario("an automatic name works at once, and stays when the apps domain changes", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, files);
  expect(await urlsOf(shop, "deploy")).toEqual([]);
  const domain = (await shop.mustRun("set apps-domain")).trim();
  expect(domain).toBe("ip-192-0-2-7.sslip.io");
  const first = await shop.mustRun("deploy --host auto");
  expect(first).toContain(`http://shop.${domain}\n`);
  expect(first).toContain("for trying things out");
  expect(first).not.toContain("certificate");
  expect(await shop.mustRun("deploy --host auto")).not.toMatch(/note|warning/);

  await shop.mustRun("set apps-domain *.Apps.example.com");
  expect(await shop.mustRun("deploy --host auto")).toContain(`keeps its name shop.${domain}. To move it`);
  expect(await urlsOf(shop, "deploy --host +www.example.com")).toEqual([
    "https://www.example.com",
    `http://shop.${domain}`,
  ]);
  const secured = () => shop.mustRun("get ingress web-routes -n shop -o jsonpath={..host}");
  expect(await secured()).toBe("www.example.com");
  expect(await urlsOf(shop, "deploy --name shop --saved-files --host auto-")).toEqual(["https://www.example.com"]);
  expect(await secured()).toBe("www.example.com");
  expect(await urlsOf(shop, "deploy --host +auto")).toContain("https://shop.apps.example.com");
  expect(await shop.mustRun("set apps-domain 203.0.113.5")).toContain("APP.ip-203-0-113-5.sslip.io");
  expect(await urlsOf(shop, "deploy --host +auto")).toContain("https://shop.apps.example.com");

  const other = await shop.mustRun(`deploy --image ${image} --name shop -n test --port 80 --host auto --tls auto`);
  expect(other).toContain("http://shop-test.ip-203-0-113-5.sslip.io\n");
  expect(other).not.toMatch(/private|pending/);
  await shop.mustRun("set apps-domain 10.1.2.3");
  expect(await shop.mustRun("deploy --name lan --host auto --dry-run")).toContain("10.1.2.3 is a private address");
  expect((await shop.run("set apps-domain https://example.com")).stderr).toContain("is not a hostname");
  expect(await shop.mustRun("set apps-domain --remove")).toContain(`APP.${domain}`);
});

scenario(
  "the role deploy, the console, forks, templates, Git and previews get automatic names",
  async (shop, cluster) => {
    const domain = (await shop.mustRun("set apps-domain")).trim();
    await shop.deploy(files);
    const job = await Job.invite(shop, "github --app shop --role deploy");
    await job.checkOut(files);
    expect(await urlsOf(job, "deploy --host auto")).toEqual([`http://shop.${domain}`]);
    expect(await job.mustFail("set apps-domain example.org")).toContain("Ask an admin");

    await shop.deploy(files, { name: "blog", host: "web=auto" });
    expect(await shop.mustRun("get ingress -n blog -o jsonpath={..host}")).toBe(`blog.${domain}`);

    const forked = await shop.mustRun("fork shop copy --no-data --host auto");
    expect(forked).toContain(`https://copy.${domain}\nUser: fork`);
    expect(await shop.mustRun("get ingress -n copy -o yaml")).toContain("tls: internal");

    const environment = ["SERVICE_URL_WEB_80", "PROJECT=shop", "SERVICE=web", "LEVEL=$SERVICE_URL_WEB"];
    const template = `services:\n  web:\n    image: ${image}\n    environment: ${JSON.stringify(environment)}`;
    await shop.mustRun(`template add ${await cluster.push("team", { "templates/compose/wiki.yaml": template })}`);
    await shop.mustRun("deploy --template team/wiki --host auto");
    expect(await shop.mustRun("deploy --template team/wiki --host auto")).toContain("wiki is up to date");
    expect(await shop.levelEnvByService()).toEqual({ web: `https://wiki.${domain}` });

    // In any other file, the first domain variable follows the domain too.
    const hostsOf = (name: string) => shop.mustRun(`get ingress -n ${name} -o jsonpath={..host}`);
    await shop.deploy({ "compose.yaml": template }, { name: "notes", host: "notes.example.com", tls: "internal" });
    expect(await hostsOf("notes")).toBe("notes.example.com");
    expect((await shop.levelEnvByService()).web).toContain("https://notes.example.com");
    await cluster.writeProjectFiles(projectDir, { "compose.yaml": template });
    await shop.mustRun("deploy --name memo --host memo.example.com --tls internal");
    expect(await hostsOf("memo")).toBe("memo.example.com");
    await shop.mustRun("deploy --name memo --saved-files --host memos.example.com");
    expect(await hostsOf("memo")).toBe("memos.example.com");
    await shop.mustRun("deploy --name pad");
    const generated = await hostsOf("pad");
    await shop.mustRun("deploy --name pad --host pad.example.com --port 80 --tls internal");
    expect(await shop.mustRun("deploy --name pad")).toContain("pad is up to date");
    expect(await hostsOf("pad")).toBe("pad.example.com");
    await shop.mustRun("deploy --name pad --host pad.example.com- --allow blank:web:SERVICE_URL_WEB_80");
    expect(await hostsOf("pad")).toBe(generated);
    // A release that has both, as those of earlier versions do, keeps both.
    await shop.mustRun(`deploy --name pad --host pad.example.com --tls internal -e SERVICE_URL_WEB_80=${generated}`);
    await shop.mustRun("deploy --name pad -e SERVICE_URL_WEB_80- --allow blank:web:SERVICE_URL_WEB_80");
    expect((await hostsOf("pad")).split(" ").sort()).toEqual([generated, "pad.example.com"].sort());

    const url = "https://git.example.com/team/docs.git";
    const unnamed = { "compose.yaml": files["compose.yaml"].replace("name: shop\n", "") };
    cluster.git.push(url, unnamed);
    cluster.git.push(url, unnamed, "new");
    expect(await urlsOf(shop, `source add ${url} --host auto`)).toEqual([`http://docs.${domain}`]);
    expect(await shop.mustRun("source set docs --previews new --preview-domain auto")).toContain(
      `new: https://docs-new.${domain}`,
    );
  },
);

scenario("a password never crosses plain HTTP under an automatic name", async (shop, cluster) => {
  await cluster.writeProjectFiles(projectDir, files);
  const routes = () => shop.mustRun("get ingress -n shop -o yaml");
  const [url = ""] = await urlsOf(shop, "deploy --host auto --no-probe");
  const host = url.replace("http://", "");
  expect(await urlsOf(shop, "deploy --password ann:secret")).toEqual([`https://${host}`]);
  expect(await routes()).toContain("tls: internal");
  expect(await shop.mustRun("deploy --no-https-redirect")).toContain(`does not apply to ${host}`);
  expect(await routes()).toContain(`${host}=always`);

  await shop.mustRun("set apps-domain apps.example.com");
  await shop.mustRun("deploy --host shop.apps.example.com --host +www.example.com --https-redirect");
  expect(await routes()).toContain("shop.apps.example.com=always");
  expect(await routes()).not.toMatch(/www.example.com=always|tls: internal/);
  await shop.mustRun("deploy --no-password");
  expect(await routes()).not.toContain("=always");
});
