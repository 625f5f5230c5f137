/**
 * Tests a new user's path on a Debian VM, from installation to an application with a hostname, TLS and a database, and
 * then the uninstall: `bun run first-hour [--release NAME]`. Requires dist/wherry.
 */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { parseArgs } from "node:util";
import { writePackages } from "../../packaging/packages.ts";
import { ensureDocker } from "../../scripts/docker.ts";
import { loadTestImages } from "../../scripts/test_images.ts";
import { must } from "../e2e/support/command.ts";
import { loadDatabaseImages } from "../e2e/support/database_images.ts";
import { executable } from "../e2e/support/node_under_test.ts";
import { until, untilReady } from "./node_on_vm.ts";
import { VirtualMachine } from "./virtual_machine.ts";

const usage = `Usage: bun run first-hour [--release NAME]

Boots a Debian VM with Docker and no internet access, and runs the commands that a new user would, until an
application with a database responds at its hostname over TLS. Reports the number of commands and minutes. Then
uninstalls Wherry, and checks that nothing is left. Requires root, qemu-system-x86, debootstrap and openssh-client.

Options:
  --release NAME  Debian release (default: trixie)`;

const { values } = parseArgs({
  options: { release: { type: "string", default: "trixie" }, help: { type: "boolean", short: "h", default: false } },
});
if (values.help) {
  console.log(usage);
  process.exit(0);
}

const compose = `name: shop
services:
  db:
    image: postgres:test
    user: "999"
    environment: { PGDATA: /data/db, POSTGRES_USER: shop, POSTGRES_PASSWORD: ahoy }
    volumes: ["data:/data"]
    healthcheck: { test: [CMD, pg_isready, -h, 127.0.0.1], interval: 10s, timeout: 10s }
  web:
    image: postgres:test
    command: [httpd, -f, -p, "8080", -h, /www]
    expose: ["8080"]
    environment: { PGHOST: db, PGUSER: shop, PGPASSWORD: ahoy, PGDATABASE: postgres }
    configs: [{ source: page, target: /www/cgi-bin/index.cgi, mode: 0o755 }]
    depends_on: { db: { condition: service_healthy } }
configs:
  page:
    content: |
      #!/bin/sh
      printf 'Content-Type: text/plain\\r\\n\\r\\n'
      psql -Atc "select 'the shop has ' || 6 * 7 || ' oars'"
volumes:
  data:
`;

/** Copies the release archive, the images and the Compose file to the VM. Resolves to the archive's name. */
async function copyInstallFiles(vm: VirtualMachine): Promise<string> {
  const scratch = mkdtempSync(join(tmpdir(), "wherry-first-hour-"));
  const dockerd = await ensureDocker(console.error);
  try {
    await loadTestImages();
    await loadDatabaseImages();
    const images = join(scratch, "images.tar");
    await must("docker", ["save", "--output", images, "postgres:test"], { timeoutMs: 600_000 });
    const archive = writePackages(executable, scratch).find((path) => path.endsWith(".tar.xz")) ?? "";
    for (const path of [archive, images]) await vm.put(basename(path), readFileSync(path));
    await vm.put("compose.yaml", compose);
    return basename(archive);
  } finally {
    await dockerd.stop();
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** Lists the files, links, rules, mounts, containers and processes that belong to Wherry or its pods. */
const listLeftovers = [
  "find /etc /usr /var/lib /var/log /run -xdev -iname '*wherry*' -prune",
  "ip -o link | grep -E 'wherry|whr'",
  "nft list ruleset | grep wherry",
  "grep wherry /proc/mounts",
  "docker ps --all --format '{{.Names}}'",
  "pgrep -a -x wherry",
].join("; ");

const vm = await VirtualMachine.start({ release: values.release });
try {
  const archive = await copyInstallFiles(vm);
  const runAndPrint = async (command: string) => console.log(`$ ${command}\n${await vm.run(`(${command}) 2>&1`)}`);
  const commands = [
    `tar -xJf ${archive}`,
    `${archive.replace(/\.tar\.xz$/, "")}/install.sh --yes`,
    "systemctl enable --now wherry",
    "wherry images import images.tar",
    "wherry apply -f compose.yaml",
    "wherry expose web --port 8080 --host shop.test --tls internal",
    "wherry get configmap wherry-internal-authority -n kube-public -o jsonpath='{.data.ca\\.crt}' > wherry-ca.crt",
  ];
  const startedMs = performance.now();
  for (const command of commands) {
    await runAndPrint(command);
    // A user would not type the next command before the node is ready.
    if (command.startsWith("systemctl")) await untilReady(vm);
  }
  const requestShop =
    "curl -sS --fail --max-time 60 --cacert wherry-ca.crt --resolve shop.test:443:127.0.0.1 https://shop.test/";
  await until("the shop", async () => (await vm.run(requestShop)) === "the shop has 42 oars\n");
  const minutes = (performance.now() - startedMs) / 60_000;
  await runAndPrint(requestShop);
  console.log(`== the application is serving after ${commands.length} commands and ${minutes.toFixed(1)} minutes\n`);

  await runAndPrint("wherry doctor; true");
  await runAndPrint("wherry delete -f compose.yaml --volumes && wherry uninstall --yes");
  const leftovers = await vm.run(`${listLeftovers}; true`);
  if (leftovers !== "") throw new Error(`wherry uninstall left these behind:\n${leftovers}`);
  console.log("== the uninstall left nothing behind");
} finally {
  await vm.remove();
}
process.exit(0);
