/**
 * Installs Wherry as users do, on four Debian hosts with systemd: a server from the archive, a server from the Debian
 * package, an agent and a witness. Clients use an Ingress on every node meanwhile. The steps run the commands of
 * docs/guides/install.md and upgrade.md.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { cp, mkdir, mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { createInterface } from "node:readline";
import { writePackages } from "../../packaging/packages.ts";
import { Upgrade } from "../../src/cluster/upgrade/status.ts";
import { eventually, must, noDiskEviction } from "./support/command.ts";
import { DocPage } from "./support/doc_page.ts";
import { TestNetwork } from "./support/docker_in_namespace.ts";
import { laterVersion as later, laterExecutable, laterRelease } from "./support/later_version.ts";
import { executable } from "./support/node_under_test.ts";
import { dependentSteps } from "./support/steps.ts";
import { SystemdHost } from "./support/systemd_host.ts";

const timeoutMs = 600_000;
setDefaultTimeout(timeoutMs);

const hostname = "shop.example.com";
const directory = await mkdtemp(join(tmpdir(), "wherry-systemd-"));
const shared = join(directory, "shared");
const hostOf = (index: number) => new SystemdHost(`wherry-sd${index}`, `192.0.2.1${index}`, directory, shared);
const [first, second, worker, witness] = [hostOf(1), hostOf(2), hostOf(3), hostOf(4)];
const nodes = [first, second, worker];
const hosts = [...nodes, witness];
const eviction = noDiskEviction.map((argument) => `'${argument}'`).join(" ");
// The hosts run commands as root. --force is needed because the preflight checks also cover the disk and the memory of
// the host that runs the test.
const unattended = { "sudo ": "", "./install.sh": "./install.sh --yes --force" };
const installGuide = new DocPage("guides/install", unattended);
const upgradeGuide = new DocPage("guides/upgrade", unattended);
const responses: string[] = [];
const clientCount = 3 * nodes.length;
const isGood = (response: string) => response.endsWith(" 200 ok");
let network: TestNetwork | undefined;
let clients: ChildProcess | undefined;
let current = "";
let upgradeStatus = "";

async function cleanUp(): Promise<void> {
  clients?.kill("SIGKILL");
  await Promise.all(hosts.map((host) => host.destroy()));
  await network?.destroy();
  await rm(directory, { recursive: true, force: true });
}

async function buildPackages(): Promise<void> {
  for (const [name, path] of Object.entries({ current: executable, later: await laterExecutable() })) {
    await mkdir(join(shared, name));
    writePackages(path, join(shared, name), [], { compress: false });
  }
  await cp(executable, join(shared, "current/wherry"), { dereference: true });
}

await mkdir(shared);
// In parallel with mmdebstrap, which uses only one CPU. A failure is reported by beforeAll.
const packages = buildPackages();
packages.catch(() => undefined);

/** Resolves to the reason why this host cannot run the test, if there is one. */
async function bootFirstHost(): Promise<string | undefined> {
  try {
    await SystemdHost.prepare();
    network = await TestNetwork.create("wherry-sd");
    await first.create(network);
    return undefined;
  } catch (error) {
    await packages.catch(() => undefined);
    await cleanUp();
    return String(error).replaceAll(/\s+/g, " ").slice(0, 400);
  }
}
const obstacle = await bootFirstHost();

const testNetwork = () => network ?? expect.unreachable("the network was not created");
const until = (what: string, condition: () => Promise<boolean>) =>
  eventually(what, () => Bun.sleep(500).then(condition), 180_000);
const untilLogged = (host: SystemdHost, unit: string, text: string) =>
  until(`"${text}" in the log of ${unit}`, async () => (await host.run(`journalctl -u ${unit}`)).includes(text));

/** Runs the command that `token create` prints, with more flags. */
async function joinCluster(host: SystemdHost, role: string, flags: string): Promise<string> {
  const command = await first.run(`wherry token create --role ${role} 2>&1 | grep -o 'wherry join .*'`);
  return host.run(`${command.trim()} ${flags}`);
}

async function untilHealthy(): Promise<void> {
  await until("a healthy cluster", async () => {
    await first.run("wherry status");
    return (await first.run("wherry member list")).match(/ connected /g)?.length === 4;
  });
}

/** Starts new clients, because the old ones may wait forever on connections to a host that has rebooted. */
async function untilServing(): Promise<void> {
  clients?.kill("SIGKILL");
  // These clients run for minutes, so they are slower than those of ingress.test.ts and upgrade.test.ts.
  const program = ["env", "PAUSE_MS=200", process.execPath, join(import.meta.dirname, "programs", "steady_clients.ts")];
  const targets = [join(shared, "tls.crt"), hostname, ...nodes.map(({ address }) => address)];
  const child = spawn("nsenter", [`--net=/var/run/netns/${testNetwork().name}`, ...program, ...targets]);
  createInterface({ input: child.stdout }).on("line", (line) => clients === child && responses.push(line));
  clients = child;
  await until("every client to get only good responses", async () => {
    const recent = [...new Set(responses.splice(0))];
    expect(recent.filter((line) => !isGood(line))).toEqual([]);
    expect(recent).toHaveLength(clientCount);
    return true;
  });
}

async function expectNoFailedRequest(): Promise<void> {
  const seen = responses.length;
  await until("a response for every client", async () => new Set(responses.slice(seen)).size >= clientCount);
  expect(responses.filter((line) => !isGood(line))).toEqual([]);
}

/** The version of the process that the unit runs. */
async function runningVersion(host: SystemdHost, unit = "wherry"): Promise<string> {
  const output = await host.run(`/proc/$(systemctl show -P MainPID ${unit})/exe version --client -o json`);
  return JSON.parse(output).clientVersion.version;
}

const runningVersions = () =>
  Promise.all([...nodes.map((host) => runningVersion(host)), runningVersion(witness, "wherry-witness")]);

async function deployShop(): Promise<void> {
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "tls.key"];
  const subject = ["-subj", "/CN=shop", "-addext", `subjectAltName=DNS:${hostname}`];
  await must("openssl", ["req", "-x509", ...key, ...subject, "-out", "tls.crt"], { cwd: shared });
  const read = (name: string) => readFile(join(shared, name), "utf8");
  const stringData = { "tls.crt": await read("tls.crt"), "tls.key": await read("tls.key") };
  const [metadata, labels] = [{ name: "shop" }, { app: "shop" }];
  const settings = 'daemon off; user root; events {} http { access_log off; server { return 200 "ok"; } }';
  const command = ["/usr/sbin/nginx", "-e", "/dev/stderr", "-c", "/settings/nginx.conf"];
  const volumeMounts = [{ name: "settings", mountPath: "/settings" }];
  const pod = {
    containers: [{ name: "nginx", image: "nginx:1.27", command, volumeMounts }],
    volumes: [{ name: "settings", configMap: metadata }],
    tolerations: [{ operator: "Exists" }],
  };
  const template = { metadata: { labels }, spec: pod };
  const paths = [{ path: "/", pathType: "Prefix", backend: { service: { ...metadata, port: { number: 80 } } } }];
  const routes = { rules: [{ host: hostname, http: { paths } }], tls: [{ hosts: [hostname], secretName: "shop" }] };
  const items = [
    { apiVersion: "v1", kind: "ConfigMap", metadata, data: { "nginx.conf": settings } },
    { apiVersion: "v1", kind: "Secret", metadata, type: "kubernetes.io/tls", stringData },
    { apiVersion: "v1", kind: "Service", metadata, spec: { selector: labels, ports: [{ port: 80 }] } },
    { apiVersion: "apps/v1", kind: "DaemonSet", metadata, spec: { selector: { matchLabels: labels }, template } },
    { apiVersion: "networking.k8s.io/v1", kind: "Ingress", metadata, spec: routes },
  ];
  await first.run("wherry create -f -", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
}

const untilPodsRun = () =>
  until("a pod on each host", async () => {
    const counts = await Promise.all(nodes.map((host) => host.run("docker ps --no-trunc | grep -c nginx.conf")));
    return counts.join("") === "1\n1\n1\n" && (await first.run("wherry get pods")).match(/1\/1/g)?.length === 3;
  });

const step = dependentSteps(async () => {
  console.log([...new Set(responses)].join("\n"));
  for (const host of hosts) console.log(await host.run("journalctl -n 30 -u wherry -u wherry-witness").catch(String));
});

describe.skipIf(obstacle !== undefined)(`hosts with systemd (needs ${obstacle ?? "root"})`, () => {
  beforeAll(async () => {
    await testNetwork().inside("ip", "address", "add", "192.0.2.50/24", "dev", "wharf0");
    await Promise.all([
      ...hosts.slice(1).map((host) => host.create(testNetwork())),
      must("docker", ["save", "-o", join(shared, "nginx.tar"), "nginx:1.27"], { timeoutMs }),
      packages,
    ]);
    current = JSON.parse(await must(executable, ["version", "--client", "-o", "json"])).clientVersion.version;
    await Promise.all(nodes.map((host) => host.run("docker load -i /shared/nginx.tar")));
  }, timeoutMs);
  afterAll(cleanUp, timeoutMs);

  step("the installer and the package start nothing, and the first server starts as a service", async () => {
    const install = `cd /root; ln -s /shared/current/*.tar.xz .; ${installGuide.script("./install.sh")}`;
    const outputs = await Promise.all([
      first.run(install),
      second.run(`cd /shared/current; ${installGuide.script("apt install")}`),
      worker.run(install),
      witness.run(install),
    ]);
    for (const output of outputs) expect(output).toContain("wherry token create --role witness");
    for (const host of hosts) expect((await host.attempt("systemctl is-active wherry")).stdout).toBe("inactive\n");
    await first.run(`
      sed -i "s|wherry up$|& --data-dir /srv/wherry ${eviction}|" /etc/systemd/system/wherry.service
      systemctl daemon-reload; ${installGuide.script("systemctl enable")}
      wherry get nodes | grep ' Ready '`);
    await untilLogged(first, "wherry", "ready https");
  });

  step("a server, an agent and a witness join, and their services keep their flags", async () => {
    expect(await joinCluster(second, "server", `--data-dir /srv/wherry ${eviction}`)).toContain("pods reach the other");
    await joinCluster(witness, "witness", "--name witness");
    await witness.run("systemctl start wherry");
    await untilLogged(witness, "wherry", "because this host is a witness");
    await witness.run("systemctl stop wherry; test ! -e /var/lib/wherry");
    await joinCluster(worker, "agent", `--node-taint dedicated=shop:NoSchedule ${eviction}`);
    await untilLogged(worker, "wherry", "ready https");
    await deployShop();
    await untilPodsRun();
    await untilHealthy();
    await untilServing();
    expect(await first.run(`wherry get node ${worker.name} -o yaml`)).toContain("key: dedicated");
    expect(await second.run("cat /etc/default/wherry")).not.toContain("TOKEN");
  });

  step("the service does not create a cluster while its data is missing, and no request fails", async () => {
    await second.run("systemctl stop wherry; mount -t tmpfs tmpfs /srv; systemctl start wherry");
    await untilLogged(second, "wherry", "/srv/wherry contains no node");
    expect(await second.run("ls /srv; umount /srv; systemctl restart wherry")).toBe("");
    await untilHealthy();
    await expectNoFailedRequest();
  });

  step("every node returns after a reboot", async () => {
    await Promise.all(hosts.map((host) => host.reboot()));
    await untilPodsRun();
    await untilHealthy();
    await untilServing();
  });

  step("pods return after a restart of Docker, which does not restart Wherry", async () => {
    const pids = () => Promise.all(nodes.map((host) => host.run("systemctl show -P MainPID wherry")));
    const before = await pids();
    await Promise.all(nodes.map((host) => host.run("systemctl restart docker")));
    await untilPodsRun();
    await untilHealthy();
    await untilServing();
    expect(await pids()).toEqual(before);
  });

  step("an upgrade by package takes effect at the restart, and no request fails", async () => {
    const install = upgradeGuide.inline("apt install", { VERSION_ARCH: `${laterRelease}_amd64` });
    expect(await second.run(`cd /shared/later; ${install}`)).toContain("systemctl restart wherry");
    expect(await runningVersion(second)).toBe(current);
    await second.run("systemctl restart wherry");
    await until("the new version", async () => (await first.run("wherry status")).includes(`wherry ${later}`));
    await untilHealthy();
    await expectNoFailedRequest();
  });

  step("wherry upgrade and the installer keep the edited unit, and no request fails", async () => {
    await first.run(
      `cd /shared/later; ${upgradeGuide.command("upgrade wherry-", { VERSION: laterRelease })} --soak 0s`,
    );
    expect(await first.run(upgradeGuide.command("--wait"))).toContain("The upgrade is complete.");
    expect(await first.run(upgradeGuide.command("--status"))).toContain(later);
    upgradeStatus = await first.run("wherry upgrade --status -o json");
    expect(await runningVersions()).toEqual([later, later, later, later]);
    const state = "cat /etc/systemd/system/wherry.service; stat -c %i /usr/local/bin/wherry";
    const before = await first.run(state);
    await first.run("/root/wherry-*/install.sh --yes --force /shared/later/*.tar.xz");
    expect(await first.run(state)).toBe(before);
    await expectNoFailedRequest();
  });

  step("a rollback skips a node that is down, which then rolls back without the API", async () => {
    await worker.run("systemctl stop wherry");
    expect(await first.run(`${upgradeGuide.command("--rollback")} 2>&1`)).toContain(worker.name);
    expect(await worker.run("wherry version --client")).toContain(later);
    await worker.run(upgradeGuide.script("--local", { "wherry upgrade": "unshare --net wherry upgrade" }));
    await untilHealthy();
    expect(await runningVersions()).toEqual([current, later, current, current]);
    await expectNoFailedRequest();
  });

  step("the older executable restores the backup that the upgrade took", async () => {
    const { backup } = Upgrade.parse(JSON.parse(upgradeStatus).upgrade);
    const host = hosts.find(({ name }) => name === backup?.node) ?? expect.unreachable("the upgrade took no backup");
    const script = upgradeGuide.script("wherry restore", {
      "/var/lib/wherry/": "/srv/wherry/",
      "wherry-20261226T163500Z.tar.gz.age": basename(backup?.path ?? ""),
      // The leader may be the server that was upgraded by package, and so was not rolled back.
      "wherry restore": "/shared/current/wherry restore",
    });
    expect(await host.run(script)).toContain("Restored the backup");
    await host.run("test -d /var/lib/wherry-restored/store; rm -r /var/lib/wherry-restored");
  });

  step("a manual upgrade changes the version, and no request fails", async () => {
    const status = upgradeGuide.command("wherry status");
    const script = upgradeGuide.script("sha256sum", {
      VERSION: laterRelease,
      [status]: `timeout 180 sh -c 'until ${status}; do sleep 0.5; done'`,
    });
    await first.run(`cd $(mktemp -d); ln -s /shared/later/{*.tar.xz,SHA256SUMS} .; ${script}`);
    expect(await runningVersion(first)).toBe(later);
    await untilHealthy();
    await expectNoFailedRequest();
  });

  step("the package takes over from the installer, and no request fails", async () => {
    await worker.run("dpkg -i /shared/later/*.deb; systemctl restart wherry");
    await untilHealthy();
    expect(await runningVersions()).toEqual([later, later, later, current]);
    expect(await worker.run("systemctl is-enabled wherry")).toBe("enabled\n");
    await expectNoFailedRequest();
  });

  step("removing the package stops the service and keeps the data", async () => {
    expect(await second.run("dpkg --purge wherry")).toContain("The data in /srv/wherry was kept");
    expect((await second.attempt("systemctl is-active wherry")).stdout).toBe("inactive\n");
    await second.run("test -d /srv/wherry/store; dpkg -i /shared/later/*.deb");
    expect((await second.attempt("systemctl is-enabled wherry")).stdout).toBe("disabled\n");
    await expectNoFailedRequest();
  });

  step("uninstall finds every node, and leaves nothing that could start again", async () => {
    clients?.kill("SIGKILL");
    // script provides the terminal for the confirmation.
    const uninstall = `script -qec '${installGuide.script("wherry uninstall")}' /dev/null`;
    await Promise.all(hosts.map((host) => host.run(uninstall, "yes\n")));
    expect((await worker.attempt("systemctl is-enabled wherry")).stdout).toBe("disabled\n");
    await Promise.all(
      [second, worker].map((host) => host.run(`${installGuide.inline("apt remove wherry")} --purge --yes`)),
    );
    const traces = `
      docker ps --all --quiet; pgrep -a wherry || true; { nft list tables; ip -o link; } | grep 'wherry' || true
      find /etc /srv /usr/local /usr/bin /var/lib -xdev -name '*wherry*' -not -path '/var/lib/docker/*'`;
    expect(await Promise.all(hosts.map((host) => host.run(traces)))).toEqual(["", "", "", ""]);
  });

  step("every command in the guides' code blocks has run", () => {
    expect([...installGuide.unusedCommands(), ...upgradeGuide.unusedCommands()]).toEqual([]);
  });
});
