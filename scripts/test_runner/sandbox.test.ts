import { expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { run } from "./processes.ts";
import { createSandbox } from "./sandbox.ts";

function commandLines(): string[] {
  return readdirSync("/proc").flatMap((pid) => {
    try {
      return readFileSync(`/proc/${pid}/cmdline`, "utf8");
    } catch {
      return [];
    }
  });
}

test.skipIf(process.getuid?.() !== 0)(
  "a sandbox shares no port, lock, container or file in /run with its host, and leaves nothing (needs root and Docker)",
  async () => {
    const name = `wherry-sandbox-${crypto.randomUUID()}`;
    const web = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response("the host") });
    const lock = createServer().listen({ path: `\0${name}` });
    const sandbox = await createSandbox("installed");
    const inside = async (script: string) =>
      (await run(sandbox.enter(["sh", "-c", script]), { cwd: "/", idle: false })).output.trim();
    let dataRoot = "";
    try {
      expect(await inside(`curl -s ${web.url}; echo $?`)).toBe("7");
      expect(await inside("cat /proc/net/unix")).not.toContain(name);
      // The address is the sandbox's own gateway, which refuses at once.
      expect(await inside("curl -s -m 10 http://192.0.2.1/; echo $?")).toBe("7");
      await inside(`touch /run/${name} /tmp/${name}; docker run -d busybox:1.36 sh -c 'sleep 600; echo ${name}'`);
      expect(await inside("docker ps --format '{{.Image}}'")).toBe("busybox:1.36");
      expect(commandLines().join()).toContain(name);
      expect([`/run/${name}`, `/tmp/${name}`].filter((path) => existsSync(path))).toEqual([]);
      dataRoot = await inside("docker info --format '{{.DockerRootDir}}'");
      expect(existsSync(dataRoot)).toBe(true);
    } finally {
      await sandbox.destroy();
      lock.close();
      await web.stop();
    }
    expect(commandLines().join()).not.toContain(name);
    expect(existsSync(dataRoot)).toBe(false);
  },
);
