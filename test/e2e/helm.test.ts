/** Tests Helm 3 and 4 on a node with Docker, using a chart with a CRD, hooks, a test and a workload. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { type Release, stockTool } from "../../scripts/stock_kubectl.ts";
import { DockerInNamespace } from "./support/docker_in_namespace.ts";

setDefaultTimeout(180_000);

const chart = join(import.meta.dirname, "..", "fixtures", "ferry");
/** Uses the features of popular charts. Its workloads never start, because their images do not exist. */
const typicalChart = join(import.meta.dirname, "..", "fixtures", "harbour");
let host: DockerInNamespace;

beforeAll(async () => {
  host = await DockerInNamespace.create("helm");
  await host.startDocker();
  for (const image of ["busybox:latest", "nginx:latest"]) await host.importImage(image);
  await host.startNode();
}, 400_000);

afterAll(async () => {
  await host?.destroy();
}, 120_000);

for (const [major, release] of [
  ["4", "v35"],
  ["3", "v30"],
] as const satisfies readonly (readonly [string, Release])[])
  describe(major === "3" ? "Helm 3 (slow)" : `Helm ${major}`, () => {
    const name = `ferry${major}`;
    const run = async (tool: "helm" | "kubectl", line: string): Promise<string> => {
      const { code, stdout, stderr } = await host.client(stockTool(tool, release), line.split(" "));
      if (code !== 0) throw new Error(`${tool} ${line} exited with ${code}: ${stderr}${stdout}`);
      return stdout;
    };
    const helm = (line: string) => run("helm", line);
    const kubectl = (line: string) => run("kubectl", line);
    const greeting = () => kubectl(`get configmap ${name}-greeting -o jsonpath={.data.greeting}/{.data.revision}`);

    test("installs a chart with a CRD, a hook and a workload, and waits for it", async () => {
      expect(await helm("version")).toContain(`v${major}.`);
      expect(await helm(`install ${name} ${chart} --wait --timeout 90s`)).toContain("STATUS: deployed");
      expect(await greeting()).toBe("ahoy/1");
      expect(await kubectl(`get deployment ${name} -o jsonpath={.status.readyReplicas}`)).toBe("1");
      expect(await kubectl(`get boats ${name}`)).toMatch(/^NAME +SEATS\nferry\d +11\n$/);
      expect(await kubectl("get pods -o name")).not.toContain("before");
      expect(await kubectl(`logs job/${name}-migrate`)).toBe("revision 1\n");
      expect(await kubectl(`get job ${name}-migrate --no-headers`)).toContain(" Complete ");
    });

    test("runs the chart's tests", async () => {
      expect(await helm(`test ${name} --timeout 60s`)).toMatch(/Phase: +Succeeded/);
    });

    test("upgrades, rolls back and shows the history", async () => {
      const upgrade = `upgrade ${name} ${chart} --set greeting=hello,replicas=2 --wait --timeout 90s`;
      expect(await helm(upgrade)).toContain("REVISION: 2");
      expect(await greeting()).toBe("hello/2");
      expect(await kubectl(`get deployment ${name} -o jsonpath={.status.readyReplicas}`)).toBe("2");
      expect(await helm(`rollback ${name} 1 --wait --timeout 90s`)).toContain("Rollback was a success");
      expect(await greeting()).toBe("ahoy/1");
      expect(await kubectl(`get boat ${name} -o jsonpath={.spec.seats}`)).toBe("11");
      expect((await helm(`history ${name}`)).trim().split("\n")).toHaveLength(4);
      expect(await helm("list")).toContain(name);
    });

    test("installs, upgrades, rolls back and uninstalls a chart with the resources that popular charts use", async () => {
      const release = `harbour${major}`;
      const flags = `--namespace ${release}`;
      expect(await helm(`install ${release} ${typicalChart} ${flags} --dry-run=server`)).toContain("kind: StatefulSet");
      expect(await helm(`install ${release} ${typicalChart} ${flags} --create-namespace`)).toContain(
        "STATUS: deployed",
      );
      const password = () => kubectl(`get secret ${release}-db -n ${release} -o jsonpath={.data.password}`);
      const first = await password();
      expect(first).not.toBe("");
      const upgrade = `upgrade --install ${release} ${typicalChart} ${flags} --set serviceType=ClusterIP,minAvailable=50%`;
      expect(await helm(upgrade)).toContain("STATUS: deployed");
      expect(await password()).toBe(first);
      expect(await kubectl(`get service ${release}-controller -n ${release}`)).toContain(" ClusterIP ");
      expect(await kubectl(`get pdb -n ${release}`)).toContain(" 50% ");
      expect(await helm(`rollback ${release} 1 ${flags}`)).toContain("Rollback was a success");
      expect(await kubectl(`get service ${release}-controller -n ${release}`)).toContain("LoadBalancer");
      expect(await helm(`get all ${release} ${flags}`)).toContain("kind: NetworkPolicy");
      expect(await helm(`uninstall ${release} ${flags} --wait --timeout 60s`)).toContain("uninstalled");
      const kinds =
        "all,secret,pdb,networkpolicy,clusterrole,clusterrolebinding,ingressclass,validatingwebhookconfiguration";
      expect(await kubectl(`get ${kinds} -n ${release} -o name`)).not.toContain(release);
    });

    test("uninstalls, and leaves the CRD", async () => {
      expect(await helm(`uninstall ${name} --wait --timeout 90s`)).toBe(`release "${name}" uninstalled\n`);
      expect(await kubectl(`get deployments,services,configmaps -l app.kubernetes.io/managed-by=Helm -o name`)).toBe(
        "",
      );
      expect(await kubectl("get crd boats.ferry.example.com -o name")).toContain("boats.ferry.example.com");
    });
  });
