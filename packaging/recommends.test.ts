import { expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { recommendedDocker } from "./packages.ts";

/** The relationships that matter here, as Debian 13 and docker.com declare them. */
const debian = {
  "docker.io": "Recommends: docker-cli",
  "docker-cli": "Recommends: docker-buildx",
  "docker-buildx": "Depends: docker-cli",
};
const dockerCom = {
  "docker-ce": "Depends: docker-ce-cli\nConflicts: docker.io",
  "docker-ce-cli": "Conflicts: docker-cli, docker.io",
  "docker-buildx-plugin": "Enhances: docker-ce-cli",
};

/** What apt would install (+) and remove (-) for the package. */
function aptPlan(available: Readonly<Record<string, string>>, installed: readonly string[]): string[] {
  const directory = mkdtempSync(join(tmpdir(), "wherry-apt-"));
  const all = Object.entries({ ...available, wherry: `Recommends: ${recommendedDocker}` });
  const stanzas = (entries: typeof all, more: string) =>
    entries.map(([name, fields]) => `Package: ${name}\nVersion: 1\nArchitecture: all\n${fields}\n${more}\n\n`).join("");
  const present = all.filter(([name]) => installed.includes(name));
  try {
    for (const name of ["etc/apt/apt.conf.d", "etc/apt/preferences.d", "var/lib/dpkg", "var/lib/apt/lists/partial"])
      mkdirSync(join(directory, name), { recursive: true });
    writeFileSync(join(directory, "Packages"), stanzas(all, "Filename: none.deb\nSize: 1"));
    writeFileSync(join(directory, "var/lib/dpkg/status"), stanzas(present, "Status: install ok installed"));
    writeFileSync(join(directory, "apt.conf"), `Dir "${directory}";\nDir::Cache "";\n`);
    const args = ["--simulate", "--with-source", join(directory, "Packages"), "install", "wherry"];
    const env = { PATH: process.env.PATH, APT_CONFIG: join(directory, "apt.conf") };
    const output = execFileSync("apt-get", args, { env, encoding: "utf8", stdio: "pipe" });
    return [...output.matchAll(/^(Inst|Remv) (docker\S+)/gm)]
      .map(([, action, name]) => `${action === "Inst" ? "+" : "-"}${name}`)
      .sort();
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

const both = { ...debian, ...dockerCom };
test.skipIf(Bun.which("apt-get") === null).each([
  ["a new host", debian, [], ["+docker-buildx", "+docker-cli", "+docker.io"]],
  ["docker-ce without buildx", both, ["docker-ce", "docker-ce-cli"], ["+docker-buildx-plugin"]],
  ["only docker.com's repository", both, [], ["+docker-buildx-plugin", "+docker-ce", "+docker-ce-cli"]],
  ["Debian's Docker beside that repository", both, Object.keys(debian), []],
])("with %s, the package brings one vendor's Docker and removes none (needs apt)", (_, available, installed, plan) => {
  expect(aptPlan(available, installed)).toEqual(plan);
});
