/** Tests the workload and storage kinds with kubectl. Runs no containers, so it does not need Docker. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync } from "node:fs";
import { basename, join } from "node:path";
import { stockTool, testedReleases } from "../../scripts/stock_kubectl.ts";
import { eventually } from "./support/command.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";

setDefaultTimeout(120_000);

const examples = join(import.meta.dirname, "..", "..", "src", "kinds", "examples");
let host: DockerInNamespace;

beforeAll(async () => {
  host = await DockerInNamespace.create("kinds");
  await host.startNode({ withoutReady: true, flags: ["--disable", "kubelet,proxy"] });
  await eventually("the API", async () => (await host.kubectl(["get", "ns", "default"])).code === 0, 60_000);
}, 200_000);

afterAll(async () => {
  await host?.destroy();
}, 120_000);

for (const release of testedReleases())
  describe(`kubectl 1.${release.slice(1)}`, () => {
    const run = async (...args: string[]) => host.client(stockTool("kubectl", release), args);
    const kubectl = async (line: string, ...extra: string[]): Promise<string> => {
      const { code, stdout, stderr } = await run(...line.split(" "), ...extra);
      if (code !== 0) throw new Error(`kubectl ${line} exited with ${code}: ${stderr}${stdout}`);
      return stdout;
    };
    const errorOf = async (...args: string[]) => (await run(...args)).stderr.trim();

    test("creates objects with every generator, and lists them", async () => {
      await kubectl("create job sum --image=busybox -- expr 1");
      await kubectl("create cronjob backup --image=busybox", "--schedule=0 2 * * *");
      await kubectl("create job now --from=cronjob/backup");
      await kubectl("create pdb web --selector=app=web --min-available=50%");
      await kubectl("create deployment web --image=nginx");
      await kubectl("autoscale deployment web --min=1 --max=5");
      expect(await kubectl("get job,cronjob,pdb,hpa --no-headers")).toMatch(
        new RegExp(
          [
            "job.batch/now +Running +0/1 .*",
            "job.batch/sum +Running +0/1 .*",
            "cronjob.batch/backup +0 2 \\* \\* \\* +<none> +False +0 +<none> .*",
            "poddisruptionbudget.policy/web +50% +N/A +0 .*",
            "horizontalpodautoscaler.autoscaling/web +Deployment/web +cpu: <unknown>/80% +1 +5 +[01] .*",
          ].join("\n"),
        ),
      );
      expect(await kubectl("get componentstatuses --no-headers")).toMatch(/^scheduler +Healthy +ok/);
    });

    test("applies, describes and explains each kind, and a later diff shows no change", async () => {
      const groups = ["apps", "batch", "policy", "autoscaling"];
      const files = readdirSync(examples, { recursive: true, encoding: "utf8" })
        .filter((path) => path.endsWith(".yaml"))
        .filter(
          (file) =>
            groups.includes(file.split(".").at(-2) ?? "") || /^core\/(persistent|podtemplates|replicationc)/.test(file),
        );
      expect(files.length).toBeGreaterThan(12);
      for (const file of files) {
        // A ControllerRevision without an owner is garbage-collected immediately, and a claim may bind a
        // PersistentVolume.
        if (/^(controllerrevisions|persistentvolumes)\./.test(basename(file))) continue;
        const path = join(examples, file);
        await kubectl("delete --ignore-not-found -f", path);
        expect(await kubectl("apply --server-side -f", path)).toEndWith(" serverside-applied\n");
        // Retry, because a controller may write between the two reads that `kubectl diff` makes.
        const isSame = async () => (await run("diff", "--server-side", "-f", path)).code === 0;
        await eventually(`an unchanged ${file}`, isSame, 30_000);
        expect(await kubectl("describe -f", path)).toMatch(/^Name: /);
        expect(await kubectl(`explain ${basename(file).split(".")[0]}`)).toContain("FIELDS:");
      }
    });

    test("rejects invalid changes with the same messages as Kubernetes", async () => {
      expect(await errorOf("patch", "sts", "db", "-p", '{"spec":{"serviceName":"x"}}')).toContain(
        'spec.serviceName: Invalid value: "x": field is immutable',
      );
      expect(await errorOf("patch", "cronjob", "backup", "-p", '{"spec":{"schedule":"61 * * * *"}}')).toBe(
        'The CronJob "backup" is invalid: spec.schedule: Invalid value: "61 * * * *": end of range (61) above maximum (59): 61',
      );
    });

    test("scales, and deletes all", async () => {
      expect(await kubectl("scale sts/db --replicas=3")).toBe("statefulset.apps/db scaled\n");
      expect(await kubectl("get sts db -o jsonpath={.spec.replicas}")).toBe("3");
      const all = "deploy,sts,ds,rc,job,cronjob,hpa,pdb,podtemplate,pv,pvc";
      await kubectl(`delete ${all} --all`);
      expect(await kubectl(`get ${all} -o name`)).toBe("");
    });
  });
