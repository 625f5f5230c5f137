/** Tests that the files of an app without a volume survive crashes and deploys, and move into volumes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { mkdir, readdir, writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { eventually, must } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";
import { executable } from "./support/node_under_test.ts";

const timeoutMs = 180_000;

describe.skipIf(process.getuid?.() !== 0)("files outside volumes (needs root)", () => {
  let host: DockerInNamespace;
  const attempt = (...args: string[]) =>
    host.client(executable, args, { cwd: join(host.directory, "shop"), timeoutMs });
  async function wherry(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await attempt(...args);
    if (code !== 0) throw new Error(`wherry ${args.join(" ")} exited with ${code}:\n${stdout}${stderr}`);
    return stdout + stderr;
  }
  const docker = async (...args: string[]) => (await must("docker", ["-H", `unix://${host.socket}`, ...args])).trim();
  const container = () => docker("ps", "-q", "-f", "label=io.kubernetes.container.name=web");
  const inside = async (script: string) => docker("exec", await container(), "sh", "-ec", script);

  async function deploy(settings: object, ...flags: string[]): Promise<string> {
    const web = { image: "busybox:1.36", command: ["httpd", "-f"], init: true, restart: "always", ...settings };
    const volumes = "volumes" in settings ? { data: {} } : {};
    await writeFile(join(host.directory, "shop/compose.yaml"), JSON.stringify({ services: { web }, volumes }));
    return wherry("deploy", ...flags);
  }

  async function use(word: string): Promise<string> {
    const write = () =>
      inside(`mkdir -p /app /orders /site/uploads/2027; cd /site/uploads/2027; echo 1,2 >/orders/all.csv
      printf '%%PDF-1.7 ${word}' >${word}.pdf; chown 1234:56 ${word}.pdf; chmod 4640 ${word}.pdf
      { printf 'SQLite format 3\\0'; yes ${word} | head -c 4080; } >/app/shop.db; echo ${word} >/app/shop.db-wal`);
    // What the container writes before Wherry has seen its open port counts as made by its start.
    const isData = async () => new RegExp(`document .*${word}.pdf`).test(await wherry("files", "shop"));
    await eventually("the upload to count as data", () => write().then(isData), timeoutMs);
    return container();
  }

  beforeAll(async () => {
    host = await DockerInNamespace.create("wfiles");
    await mkdir(join(host.directory, "shop"));
    await host.startDocker();
    await host.importImage("busybox:1.36");
    await host.startNode();
  }, timeoutMs);

  afterAll(() => host?.destroy(), timeoutMs);

  /** The containers whose files the first test saves. */
  let first = "";
  let second = "";

  test(
    "they come back after crashes and restarts, are saved after a deploy, and are listed and copied out",
    async () => {
      await deploy({});
      first = await use("first");
      await expect(deploy({ environment: { EDITION: "2" } })).rejects.toThrow("--allow data:web:/site");
      const allow = ["/site", "/orders", "/app/shop.db"].flatMap((path) => ["--allow", `data:web:${path}`]);
      await deploy({ environment: { EDITION: "2" } }, ...allow);
      await use("second");
      await inside("mkdir -m 700 /site/empty; chown 7:8 /site/empty; ln -s uploads /site/link");
      const describeFiles = () => inside("find /app /orders /site | sort | xargs stat -c '%N %u:%g %a'; cat /app/*");
      const before = await describeFiles();
      const crash = async () => docker("kill", await container());
      for (const restart of [crash, () => wherry("restart", "shop")]) {
        const old = await container();
        await restart();
        await eventually("the restart", async () => ![old, ""].includes(await container()), timeoutMs);
        expect(await describeFiles()).toBe(before);
      }
      second = await container();
      await wherry("restart", "shop", "--fresh");
      expect(await inside("ls /")).not.toContain("site");

      const listing = await wherry("files", "shop");
      for (const text of [first, second, "/app/shop.db"]) expect(listing).toContain(text);
      await wherry("files", "shop", "--to", "../copies");
      const copies = (await readdir(join(host.directory, "copies"), { recursive: true })).map((one) => basename(one));
      const names = [...new Set(copies.filter((name) => /\.(pdf|db)$/.test(name)))];
      expect(names.sort().join()).toBe("first.pdf,second.pdf,shop.db");
    },
    timeoutMs,
  );

  test(
    "they are restored into new volumes, and what they replace is saved",
    async () => {
      await eventually(
        "new data",
        async () => {
          await inside("mkdir -p /data/notes; echo milk >/data/notes/list; chown -R 7:8 /data/notes");
          return (await wherry("status", "shop")).includes("/data");
        },
        timeoutMs,
      );
      const volumes = ["./uploads:/site/uploads", "./orders:/orders", "data:/data"];
      expect(await deploy({ volumes })).toMatch(/\/orders \(2 files.*wherry files .*--restore/);
      expect(await inside("stat -c %u:%g /data/notes; cat /data/notes/list; rm -r /data/notes")).toBe("7:8\nmilk");
      await inside("echo empty >/data/shop.db; echo stale >/data/shop.db-journal");
      const restore = ["files", "shop", "--restore", "--move", "/app/shop.db=/data/shop.db"];
      expect(await attempt(...restore, "--yes")).toMatchObject({ code: 1, stderr: expect.stringContaining("--from") });
      expect(await attempt(...restore, "--from", first)).toMatchObject({
        code: 1,
        stderr: expect.stringContaining("--yes"),
      });
      const kept = /--from (\w+)/.exec(await wherry(...restore, "--from", first, "--yes"))?.[1] ?? "";
      expect(
        await inside("cd /site/uploads; stat -c '%n %u:%g %a' * */*; ls -A /data; cat /data/*-wal */second.pdf"),
      ).toBe(
        "2027 1234:56 755\n2027/first.pdf 1234:56 640\n2027/second.pdf 1234:56 640\nshop.db\nshop.db-wal\nfirst\n%PDF-1.7 second",
      );

      expect(await inside("cat /orders/all.csv")).toBe("1,2");

      await inside("echo newer >>/data/shop.db-wal");
      expect(await wherry(...restore)).toContain("nothing is left");
      expect((await attempt(...restore, "--from", first, "--yes")).stderr).toContain("has changed since");
      expect(await wherry("files", "shop")).toContain(`files ${kept}, replaced by a restore`);
      await wherry("files", "shop", "--restore", "--from", kept, "--yes");
      expect(await inside("cat /data/*")).toBe("empty\nstale");
      for (const [id, word] of [
        [first, "first"],
        [second, "second"],
        [first.slice(0, 6), "first"],
      ] as const) {
        await wherry(...restore, "--from", id, "--yes");
        expect(await inside("cat /data/*-wal")).toBe(word);
      }
    },
    timeoutMs,
  );
});
