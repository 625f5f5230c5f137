/** A plain workload's Environment, Domains and Settings tabs in Chromium, and the console under a hostname. */
import { expect } from "bun:test";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { browserOn } from "./support/browser_host.ts";
import { consoleUnderTest, screens, shows, until } from "./support/console_browser.ts";

const script = 'echo "$GREETING $PASSWORD $API_TOKEN" > /tmp/index.html; exec httpd -f -p 8080 -h /tmp';
const metadata = { name: "web", labels: { app: "web", "app.kubernetes.io/part-of": "shop" } };
const web = {
  name: "web",
  image: "busybox:1.36",
  command: ["sh", "-c", script],
  env: [
    { name: "GREETING", value: "hello" },
    { name: "PASSWORD", valueFrom: { secretKeyRef: { name: "web", key: "password" } } },
  ],
  volumeMounts: [{ name: "files", mountPath: "/data" }],
};
const volumes = [{ name: "files", persistentVolumeClaim: { claimName: "files" } }];

const ui = consoleUnderTest({
  name: "wherry-cs",
  images: ["busybox:1.36"],
  setUp: ({ apply }) =>
    apply(
      { apiVersion: "v1", kind: "Secret", metadata, stringData: { password: "first" } },
      {
        ...{ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { ...metadata, name: "files" } },
        spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
      },
      {
        ...{ apiVersion: "apps/v1", kind: "Deployment", metadata },
        spec: {
          selector: { matchLabels: metadata.labels },
          strategy: { type: "Recreate" },
          template: { metadata, spec: { terminationGracePeriodSeconds: 1, containers: [web], volumes } },
        },
      },
    ),
});
const { test, open, button, confirm, kubectl, field, checkLayout } = ui;
const app = "app/default/deployment/web";

/** Verifies the certificate against the internal CA. Resolves with the error if the request fails. */
async function curl(host: string, path: string, ...args: string[]): Promise<string> {
  const options = ["-sS", "-m", "20", "--noproxy", "*", "--cacert", join(ui.server.directory, "internal.crt")];
  return ui.host
    .inside("curl", ...options, "--resolve", `${host}:443:192.0.2.11`, ...args, `https://${host}${path}`)
    .catch(String);
}

const serves = (text: string) =>
  until(`the app serves "${text}"`, async () => (await curl("shop.example.com", "/")).trim() === text);

test("a domain is added, and either its certificate is issued or the failure is shown", async () => {
  const { page } = ui;
  await open(`${app}/domains`);
  await page.getByLabel("Domain", { exact: true }).fill("https://shop.example.com");
  await page.getByLabel("Port").fill("8080");
  await page.getByLabel("TLS").selectOption("internal");
  await button("Add domain").click();
  await shows(page.getByRole("alert"), "is not a hostname");
  await page.getByLabel("Domain", { exact: true }).fill("shop.example.com");
  await button("Add domain").click();
  await shows(ui.card("Domains"), /shop\.example\.com.*Ready.*192\.0\.2\.11 with an A record/);
  const ca = await kubectl([
    "get",
    "configmap",
    "wherry-internal-authority",
    "-n",
    "kube-public",
    "-o",
    "jsonpath={.data.ca\\.crt}",
  ]);
  await writeFile(join(ui.server.directory, "internal.crt"), ca);
  await serves("hello first");

  await page.getByLabel("Domain", { exact: true }).fill("own.example.com");
  await page.getByLabel("TLS").selectOption("own");
  await page.getByLabel("Certificate chain").fill(ca);
  await page.getByLabel("Private key").fill("-----BEGIN PRIVATE KEY-----");
  await button("Add domain").click();
  await shows(page.getByRole("alert"), /own\.example\.com is failing.*not a PEM private key/);
  await checkLayout("domains");
  await button("Remove own.example.com").click();
  await confirm("Remove");
  await button("Remove own.example.com").waitFor({ state: "detached" });
});

test("variables are saved without losing a concurrent change, and a rollback restores a secret value", async () => {
  const { page } = ui;
  await open(`${app}/environment`);
  await page.getByLabel("Value of GREETING").fill("mine");
  await kubectl(["set", "env", "deployment/web", "GREETING=theirs"]);
  await button("Save and restart").click();
  await shows(page.getByRole("alert"), "changed GREETING while you were editing");
  await button("Discard").click();
  // The revision to roll back to exists only after the old pod has stopped.
  await serves("theirs first");

  expect(await page.getByLabel("Value of PASSWORD").count()).toBe(0);
  await button("Show PASSWORD").click();
  await until("the password", async () => (await page.getByLabel("Value of PASSWORD").inputValue()) === "first");
  await page.getByLabel("Value of PASSWORD").fill("second");
  await button("Paste .env").click();
  await page.getByLabel("Contents of a .env file").fill("API_TOKEN=a$b");
  await button("Add variables").click();
  await shows(page.getByRole("alert"), "single quotes");
  await page.getByLabel("Contents of a .env file").fill("API_TOKEN='a$b'\nGREETING='<b>$$</b>'");
  await button("Add variables").click();
  await button("Undo API_TOKEN").waitFor();
  await checkLayout("environment");
  await button("Save and restart").click();
  await serves("<b>$$</b> second a$b");
  const stored = await kubectl(["get", "deployment/web", "-o", "json", "--show-managed-fields"]);
  expect(stored).toContain("wherry-admin (console)");
  expect(stored).not.toMatch(/second|a\$b/);
  await kubectl(["rollout", "undo", "deployment/web"]);
  await serves("theirs first");
});

test("a Secret's keys are edited on its page", async () => {
  const { page } = ui;
  await kubectl(["create", "secret", "generic", "keys", "--from-literal=a=1", "--from-literal=b=2"]);
  await open("object/v1/secrets/default/keys");
  await button("Show a").click();
  await page.getByLabel("Value of a").fill("3");
  await kubectl(["patch", "secret/keys", "-p", '{"stringData":{"b":"4"}}']);
  await checkLayout("secret");
  await button("Save").click();
  await confirm("Save");
  await shows(page.getByRole("status"), "Saved");
  expect(JSON.parse(await field("secret/keys", ".data"))).toEqual({ a: btoa("3"), b: btoa("4") });
});

test("resources are checked, and scaling an app with one volume warns in the form, the table and the CLI", async () => {
  const { page } = ui;
  await open("browse/apps%2Fv1/deployments");
  await page.locator("thead").getByRole("checkbox").check();
  await button("Scale").click();
  await page.locator(".bulk input").fill("2");
  await page.keyboard.press("Enter");
  await shows(page.getByRole("dialog"), "the volume files");
  await confirm("Cancel");

  await open(`${app}/settings`);
  await page.getByLabel("Replicas").fill("2");
  await button("Scale").click();
  await shows(page.getByRole("dialog"), "the volume files");
  await confirm("Cancel");
  const { stderr } = await ui.server.wherry("scale", "deployment/web", "--replicas=2", "--dry-run=client");
  expect([stderr, await field("deployment/web", ".spec.replicas")]).toEqual([
    expect.stringContaining("the volume files"),
    "1",
  ]);

  await page.getByLabel("Memory limit").fill("64");
  await shows(page.getByRole("alert"), "less than 6Mi");
  await checkLayout("settings");
  await page.getByLabel("Memory limit").fill("64Mi");
  await kubectl(["patch", "deployment/web", "-p", '{"spec":{"strategy":{"type":"RollingUpdate"}}}']);
  await button("Save and restart").click();
  await shows(page.getByRole("dialog"), "both would write to the volume files");
  await ui.picture("rolling update");
  await confirm("Save and restart");
  await shows(page.getByRole("status"), "Saved");
  expect(
    await field("deployment/web", ".spec.strategy.type} {.spec.template.spec.containers[0].resources.limits.memory"),
  ).toBe("Recreate 64Mi");
  await button("Stop").click();
  await confirm("Stop");
  await button("Start").click();
  await button("Stop").waitFor();
});

test("a deletion without every permission changes nothing, and a project's volumes go to the trash", async () => {
  const objects = () => kubectl(["get", "deployments,services,ingresses,pvc,networkpolicies", "-o", "name"]);
  const before = await objects();
  await kubectl(["create", "role", "routes", "--verb=delete", "--resource=services,ingresses"]);
  await kubectl(["create", "role", "edits", "--verb=patch", "--resource=deployments"]);
  for (const role of ["--clusterrole=view", "--role=routes", "--role=edits"])
    await kubectl(["create", "rolebinding", role.split("=")[1] ?? "", role, "--serviceaccount=default:default"]);
  const limited = await ui.signedIn(await kubectl(["create", "token", "default"]));
  await limited.getByLabel("Namespace").fill("default");
  await limited.keyboard.press("Enter");
  await open(`${app}/settings`, limited);
  await button("Delete app", limited).click();
  await shows(limited.getByRole("alert"), /Nothing was deleted.*the right to delete deployments/);
  expect(await objects()).toBe(before);

  await open("project/default/shop/settings");
  await button("Delete").click();
  await shows(ui.page.getByRole("dialog"), /shop\.example\.com.*Also delete the volumes: files/s);
  await ui.page.getByLabel("Also delete the volumes").check();
  await checkLayout("delete");
  await confirm("Delete app", "shop");
  await until("the project is gone", async () => (await objects()) === "service/kubernetes");
  const trash = async () => (await ui.server.wherry("undelete", "--list", "-o", "json")).stdout;
  await until("the volume is in the trash", async () => (await trash()).includes("_files"));
  // Objects that kubectl has applied have no record, so the app is named after its first workload.
  expect(JSON.parse(await trash()).items).toMatchObject([{ kind: "app", name: "web" }]);
});

test("a volume that the user keeps outlives a StatefulSet that would delete it", async () => {
  const labels = { app: "db" };
  const container = { name: "db", image: "busybox:1.36", command: ["sleep", "3600"] };
  await ui.apply({
    apiVersion: "apps/v1",
    kind: "StatefulSet",
    metadata: { name: "db" },
    spec: {
      selector: { matchLabels: labels },
      persistentVolumeClaimRetentionPolicy: { whenDeleted: "Delete" },
      template: {
        metadata: { labels },
        spec: {
          terminationGracePeriodSeconds: 1,
          containers: [{ ...container, volumeMounts: [{ name: "data", mountPath: "/data" }] }],
        },
      },
      volumeClaimTemplates: [
        {
          metadata: { name: "data" },
          spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
        },
      ],
    },
  });
  const claim = () =>
    field("pvc/data-db-0", ".status.phase} {.metadata.ownerReferences[*].kind}{.metadata.deletionTimestamp");
  await until("the claim is owned", async () => (await claim().catch(String)) === "Bound StatefulSet");
  await kubectl(["annotate", "statefulset/db", "meta.helm.sh/release-name=shop-db"]);
  await open("app/default/statefulset/db/settings");
  await ui.page.setViewportSize(screens.phone);
  const tab = await ui.page.getByRole("link", { name: "Overview" }).last().boundingBox();
  const lastTab = await ui.page.getByRole("link", { name: "Settings" }).boundingBox();
  for (const box of [tab, lastTab]) expect(box && box.x >= 0 && box.x + box.width <= screens.phone.width).toBe(true);
  await ui.page.setViewportSize(screens.desktop);
  await button("Delete app").click();
  expect(await ui.page.getByRole("dialog").textContent()).toContain("The Helm release shop-db stays installed");
  expect(await ui.page.getByLabel("Also delete the volumes: data-db-0").isChecked()).toBe(false);
  await confirm("Delete app", "db");
  await ui.page.waitForURL(/#\/apps$/);
  const left = await kubectl(["get", "statefulset/db", "pod/db-0", "--ignore-not-found", "-o", "name"]);
  expect([left, await claim()]).toEqual(["", "Bound"]);
});

test("over HTTP/1.1, several tabs load and stay up to date with the browser's six connections", async () => {
  await using cleanup = new AsyncDisposableStack();
  const browser = cleanup.adopt(await browserOn(ui.host.name, ["--disable-http2"]), (it) => it.close());
  const first = await ui.newPage(browser);
  await first.goto(await ui.signInLink());
  await first.waitForSelector(".facts");
  const tabs = [first, await first.context().newPage()];
  for (const tab of tabs) await open("apps", tab);
  await kubectl(["create", "deployment", "late", "--image=busybox:1.36", "--replicas=0"]);
  for (const tab of tabs) await tab.getByRole("link", { name: "late", exact: true }).waitFor();
});

test("under a hostname, the console has a verified certificate and serves the API only to a session", async () => {
  const host = "console.example.com";
  const { stdout } = await ui.server.wherry("console", "--host", host, "--tls", "internal");
  const [, code] = /^https:\/\/console\.example\.com\/console\/#code=([0-9a-f]+)_192_0_2_11$/.exec(stdout.trim()) ?? [];
  await until("the page", async () => (await curl(host, "/console/")).includes("<title>Wherry"));
  expect(await curl(host, "/version")).toContain("serves only the web console");
  const jar = join(ui.server.directory, "cookies");
  const session = ["-b", jar, "-c", jar, "-H", `Origin: https://${host}`];
  const { key } = JSON.parse(await curl(host, "/console/session", ...session, "--json", JSON.stringify({ code })));
  expect(await curl(host, "/version", ...session, "-H", "X-Wherry-Console: 1")).toContain("only the web console");
  session.push("-H", `X-Wherry-Console: ${key}`);
  // Larger than a chunk of an upgrade's archive.
  const upload = join(ui.server.directory, "upload.json");
  await writeFile(upload, JSON.stringify({ metadata: { name: "uploaded" } }).padStart(2 << 20));
  expect(await curl(host, "/api/v1/namespaces/default/configmaps", ...session, "--json", `@${upload}`)).toContain(
    '"uid"',
  );
  await ui.server.wherry("console", "--remove-host");
  expect(await ui.signInLink()).toStartWith("https://192.0.2.11:6443/");
});
