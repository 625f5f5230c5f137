/** Tests that pods can call the API as client-go does, and that they see only the host resources they are given. */

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { buildProgramImage, loadTestImages } from "../../scripts/test_images.ts";
import { eventually } from "./support/command.ts";
import { NodeUnderTest, stockKubectl } from "./support/node_under_test.ts";

setDefaultTimeout(120_000);

let node: NodeUnderTest;

beforeAll(async () => {
  await loadTestImages();
  // kubectl serves as a typical client-go program.
  await buildProgramImage("wherry-kubectl:latest", await stockKubectl());
  node = await NodeUnderTest.start();
}, 400_000);

afterAll(async () => {
  await node?.destroy();
}, 120_000);

/** Runs kubectl in a new pod, without a kubeconfig, and returns its output. */
async function inPod(name: string, ...args: string[]): Promise<string> {
  const flags = ["--image=wherry-kubectl", "--image-pull-policy=IfNotPresent", "--restart=Never"];
  await node.mustKubectl(["run", name, ...flags, "--", ...args]);
  return eventually(
    `the pod ${name} to finish`,
    async () => {
      const phase = await node.mustKubectl(["get", "pod", name, "-o", "jsonpath={.status.phase}"]);
      return /Succeeded|Failed/.test(phase) ? await node.mustKubectl(["logs", name]) : undefined;
    },
    60_000,
  );
}

describe("a client-go program in a pod", () => {
  test("authenticates as its ServiceAccount, verifies the server's certificate, and is authorized by RBAC", async () => {
    expect(await inPod("who", "auth", "whoami", "-o", "jsonpath={.status.userInfo.username}")).toBe(
      "system:serviceaccount:default:default",
    );
    expect(await inPod("no", "get", "pods")).toContain('cannot list resource "pods"');
    await node.mustKubectl(["create", "rolebinding", "see", "--clusterrole=view", "--serviceaccount=default:default"]);
    expect(await inPod("yes", "get", "pods", "-o", "name")).toContain("pod/yes");
    expect(await inPod("still-no", "get", "secrets")).toContain('cannot list resource "secrets"');
  });
});

describe("a subPath", () => {
  const pod = (name: string, subPath: string, link: string) => ({
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name },
    spec: {
      restartPolicy: "Never",
      volumes: [{ name: "v", emptyDir: {} }],
      initContainers: [
        {
          name: "links",
          image: "busybox",
          command: ["sh", "-c", `mkdir /v/inside && echo mine > /v/inside/hostname && ln -s ${link} /v/link`],
          volumeMounts: [{ name: "v", mountPath: "/v" }],
        },
      ],
      containers: [
        {
          name: "reads",
          image: "busybox",
          command: ["cat", "/part/hostname"],
          volumeMounts: [{ name: "v", mountPath: "/part", subPath }],
        },
      ],
    },
  });

  test("may be a symlink to a path inside its volume", async () => {
    await node.mustKubectl(["apply", "-f", "-"], { input: JSON.stringify(pod("inner", "link", "inside")) });
    await node.mustKubectl(["wait", "--for=jsonpath={.status.phase}=Succeeded", "pod/inner", "--timeout=60s"]);
    expect(await node.mustKubectl(["logs", "inner"])).toBe("mine\n");
  });

  test("is rejected if a container made it a symlink to a host path", async () => {
    await node.mustKubectl(["apply", "-f", "-"], { input: JSON.stringify(pod("outer", "link", "/etc")) });
    await eventually("the rejection", async () =>
      (await node.mustKubectl(["get", "events", "--field-selector=involvedObject.name=outer"])).includes(
        "leaves the volume",
      ),
    );
    expect(await node.mustKubectl(["get", "pod", "outer", "-o", "jsonpath={.status.phase}"])).toBe("Pending");
  });
});

test("a deleted namespace keeps its ConfigMaps and ServiceAccounts until its pods have terminated", async () => {
  const inNamespace = (...args: string[]) => node.mustKubectl(["--namespace", "leaving", ...args]);
  await node.mustKubectl(["create", "namespace", "leaving"]);
  await inNamespace("create", "configmap", "settings", "--from-literal=a=b");
  const script = "trap 'sleep 10; exit' TERM; while :; do sleep 0.1; done";
  await inNamespace("run", "slow", "--image=busybox:1.36", "--restart=Never", "--", "sh", "-c", script);
  await inNamespace("wait", "--for=condition=Ready", "pod/slow", "--timeout=60s");
  await node.mustKubectl(["delete", "namespace", "leaving", "--wait=false"]);
  const deletionTimestamp = ["-o", "jsonpath={.metadata.deletionTimestamp}"];
  await eventually(
    "the pod's deletion timestamp",
    async () => (await inNamespace("get", "pod", "slow", ...deletionTimestamp)) !== "",
  );
  expect(await inNamespace("get", "configmap,serviceaccount", "-o", "name")).toBe(
    "configmap/kube-root-ca.crt\nconfigmap/settings\nserviceaccount/default\n",
  );
  expect(await inNamespace("get", "pod", "slow", "-o", "name")).toBe("pod/slow\n");
  await node.mustKubectl(["wait", "--for=delete", "namespace/leaving", "--timeout=60s"]);
});

test("an invited person signs in and deploys, reaches no other app, and loses open streams when revoked", async () => {
  const deploy = async (app: string, level: number, env: Record<string, string> = {}) => {
    const cwd = join(node.directory, app);
    const command = `sh -c 'echo ${app} ${level} | tee /tmp/index.html; exec httpd -f -h /tmp'`;
    const web = { image: "busybox:1.36", command, expose: [80], init: true };
    await mkdir(cwd, { recursive: true });
    await writeFile(join(cwd, "compose.yaml"), JSON.stringify({ services: { web } }));
    await node.mustWherry(["deploy"], { cwd, env, timeoutMs: 100_000 });
  };
  await Promise.all([deploy("shop", 1), deploy("blog", 1)]);
  // Compose's own policy admits every pod that is not from a Compose file.
  await node.mustWherry(["run", "plain", "-n", "shop", "--image=busybox:1.36", "--", "httpd", "-f"]);
  await node.mustWherry(["wait", "pod/plain", "-n", "shop", "--for=condition=Ready"]);
  const fetchFrom = (app: string, env = {}) =>
    node.wherry(["exec", "plain", "-n", "shop", "--", "timeout", "3", "wget", "-qO-", `http://web.${app}`], { env });
  await eventually("blog to answer", async () => (await fetchFrom("blog")).stdout === "blog 1\n");

  const refused = await node.wherry(["invite", "ada", "--app", "shop", "--role", "deploy"]);
  expect(refused.stderr).toMatch(/connected to port 80 of blog .*\n {2}wherry access allow shop --connect-to blog\n/s);
  const link = (await node.mustWherry(["invite", "ada", "--app", "shop", "--role", "deploy", "--force"])).trim();
  const env = { KUBECONFIG: join(node.directory, "laptop", "config") };
  expect(await node.mustWherry(["login", link], { env })).toContain("signed in as ada, and may deploy shop");
  expect((await node.wherry(["login", link], { env })).stderr).toContain("already used");
  await deploy("shop", 2, env);
  expect(await node.mustWherry(["releases", "shop"], { env })).toMatch(/^2 .* ada/m);
  await eventually("shop to answer", async () => (await fetchFrom("shop", env)).stdout === "shop 2\n");
  expect(await fetchFrom("blog", env)).toMatchObject({ code: 143, stdout: "" });
  expect(await node.mustWherry(["status", "shop"])).toContain("refused its connections to port 80 of blog");

  const streams = [
    node.wherry(["logs", "-f", "deployment/web"], { env }),
    node.wherry(["exec", "plain", "--", "sh", "-c", "touch /wherry; sleep 600"], { env }),
    node.kubectl(["exec", "plain", "--", "sh", "-c", "touch /kubectl; sleep 600"], { env }),
  ];
  await eventually("the commands to start", () =>
    node.mustWherry(["exec", "plain", "--", "ls", "/wherry", "/kubectl"], { env }),
  );
  await node.mustWherry(["access", "revoke", "ada"]);
  const revokedAtMs = performance.now();
  expect((await Promise.all(streams))[0]?.stdout).toContain("shop 2");
  expect(performance.now() - revokedAtMs).toBeLessThan(10_000);
  expect((await node.wherry(["releases", "shop"], { env })).stderr).toContain("revoked");
});
