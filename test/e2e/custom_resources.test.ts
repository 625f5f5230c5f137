/** Defines and uses a custom resource with kubectl, before and after the node is killed. Does not need Docker. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { stockTool, testedReleases } from "../../scripts/stock_kubectl.ts";
import { eventually } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";

setDefaultTimeout(60_000);

const definition = join(import.meta.dirname, "..", "fixtures", "wherries.yaml");
let host: DockerInNamespace;

const start = async () => {
  await host.startNode({ withoutReady: true, flags: ["--disable", "kubelet,proxy"] });
  await eventually("the API", async () => (await host.kubectl(["get", "--raw", "/livez"])).stdout === "ok");
};

beforeAll(async () => {
  host = await DockerInNamespace.create("wherry-custom");
  await start();
}, 400_000);

afterAll(async () => {
  await host?.destroy();
}, 120_000);

for (const release of testedReleases())
  describe(`kubectl ${release}`, () => {
    const run = (line: string, input?: string) =>
      host.client(stockTool("kubectl", release), line.split(" "), input === undefined ? {} : { input });
    const kubectl = async (line: string, input?: string): Promise<string> => {
      const { code, stdout, stderr } = await run(line, input);
      if (code !== 0) throw new Error(`kubectl ${line} exited with ${code}: ${stderr}${stdout}`);
      return stdout;
    };
    const wherry = (spec: object) =>
      JSON.stringify({ apiVersion: "river.example.com/v1", kind: "Wherry", metadata: { name: "anne" }, spec });

    test("defines a resource, waits for it and explains it", async () => {
      await kubectl(`apply -f ${definition}`);
      await kubectl("wait --for=condition=Established --timeout=10s crd/wherries.river.example.com");
      expect(await kubectl("api-resources --api-group=river.example.com -o name")).toBe("wherries.river.example.com\n");
      expect(await kubectl("explain wherry.spec.oars")).toContain("Oars on board.");
    });

    test("applies an object, with defaulting and validation from the schema", async () => {
      await kubectl("apply -f -", wherry({ port: "wapping", crew: ["tom"] }));
      expect(await kubectl("get wh")).toMatch(/^NAME +OARS +PORT\nanne +2 +wapping\n$/);
      expect(await kubectl("get boats -o name")).toBe("wherry.river.example.com/anne\n");
      for (const [spec, reason] of [
        [{ oars: 0 }, "spec.oars: Invalid value: 0: spec.oars in body should be greater than or equal to 1"],
        [{ port: "9" }, "spec.port in body should match '^[a-z]+$'"],
        [{ crew: ["a", "b", "c"] }, "more crew than oars"],
        [{ sails: 1 }, 'unknown field "spec.sails"'],
      ] as const) {
        const { code, stderr } = await run("apply -f -", wherry(spec));
        expect(code).toBe(1);
        expect(stderr).toContain(reason);
      }
    });

    test("scales the object and writes its status", async () => {
      await kubectl("scale wherry anne --replicas=4");
      await kubectl('patch wherry anne --subresource=status --type=merge -p {"status":{"place":"afloat"}}');
      expect(await kubectl("get wherry anne -o jsonpath={.spec.oars}/{.status.place}")).toBe("4/afloat");
    });

    test("finds the object after the node is killed and restarted", async () => {
      await host.stopNode("SIGKILL");
      await start();
      expect(await kubectl("get wherries")).toMatch(/\nanne +4 +wapping\n$/);
    });

    test("deletes the definition, and its objects with it", async () => {
      await kubectl("delete crd wherries.river.example.com --timeout=20s");
      // kubectl still has the resource in its discovery cache.
      expect((await run("get wherries")).stderr).toContain("the server could not find the requested resource");
      await kubectl(`apply -f ${definition}`);
      await kubectl("wait --for=condition=Established --timeout=10s crd/wherries.river.example.com");
      expect(await kubectl("get wherries -o name")).toBe("");
      await kubectl("delete crd wherries.river.example.com --timeout=20s");
    });
  });
