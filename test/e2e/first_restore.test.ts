/** An owner deploys an app, sets nothing else up, loses a file, and gets it back from the built-in backups. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { eventually } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { executable } from "./support/node_under_test.ts";

const timeoutMs = 180_000;

describe.skipIf(process.getuid?.() !== 0)("a new server (needs root)", () => {
  let host: DockerInNamespace;

  async function wherry(...args: string[]): Promise<string> {
    const cwd = join(host.directory, "shop");
    const { code, stdout, stderr } = await host.client(executable, args, { cwd, timeoutMs });
    if (code !== 0) throw new Error(`wherry ${args.join(" ")} exited with ${code}:\n${stdout}${stderr}`);
    return stdout + stderr;
  }

  const inside = (script: string) => wherry("compose", "exec", "-T", "web", "sh", "-ec", script);

  async function visit(path: string): Promise<string> {
    const { stdout } = await host.client("curl", ["-sS", "--max-time", "5", `http://127.0.0.1:8080${path}`]);
    return stdout;
  }

  beforeAll(async () => {
    host = await DockerInNamespace.create("wfirst");
    await mkdir(join(host.directory, "shop"));
    await host.startDocker();
    await host.importImage("busybox:1.36");
    await host.startNode({ flags: ["--built-in-backups=on"] });
  }, timeoutMs);

  afterAll(() => host?.destroy(), timeoutMs);

  test(
    "restores a deleted upload, although no backup was set up",
    async () => {
      const web = {
        image: "busybox:1.36",
        command: ["httpd", "-f", "-h", "/site"],
        init: true,
        ports: ["8080:80"],
        volumes: ["uploads:/site"],
      };
      const project = { services: { web }, volumes: { uploads: {} } };
      await writeFile(join(host.directory, "shop/compose.yaml"), JSON.stringify(project));
      await wherry("deploy");
      await inside("echo paid >/site/invoice.txt");
      expect(await visit("/invoice.txt")).toBe("paid\n");

      await wherry("backup", "now");
      await inside("rm /site/invoice.txt");
      expect(await visit("/invoice.txt")).toContain("404");

      await wherry("restore", "-n", "shop", "--in-place");
      await eventually("the upload to be served", async () => (await visit("/invoice.txt")) === "paid\n", timeoutMs);
    },
    2 * timeoutMs,
  );
});
