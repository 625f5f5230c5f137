/** Repeats the walkthrough with Wherry's own CLI, which finds the node's kubeconfig as kubectl does. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { spawn } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort } from "../../src/env/real/real.test_support.ts";
import { eventually, must } from "./support/command.ts";
import { executable, NodeUnderTest } from "./support/node_under_test.ts";

setDefaultTimeout(90_000);

let node: NodeUnderTest;

beforeAll(async () => {
  node = await NodeUnderTest.start();
}, 400_000);

afterAll(async () => {
  await node?.destroy();
}, 120_000);

describe("Wherry's CLI", () => {
  test("version, status and get nodes", async () => {
    expect(await node.mustWherry(["version"])).toMatch(/v1\.37\.\d+\+wherry/);
    expect(await node.mustWherry(["status"])).toContain("boat");
    expect(await node.mustWherry(["get", "nodes"])).toMatch(/^NAME +STATUS +ROLES +AGE +VERSION\nboat +Ready /);
  });

  test("run, create deployment, expose and get produce a Service that serves the page", async () => {
    expect(await node.mustWherry(["run", "nginx", "--image=nginx", "--port=80"])).toBe("pod/nginx created\n");
    expect(await node.mustWherry(["create", "deployment", "nginx", "--image=nginx", "--port=80"])).toBe(
      "deployment.apps/nginx created\n",
    );
    await node.mustWherry(["rollout", "status", "deployment/nginx", "--timeout=60s"]);
    expect(await node.mustWherry(["expose", "deployment", "nginx", "--port=8080", "--target-port=80"])).toBe(
      "service/nginx exposed\n",
    );
    const ip = await node.mustWherry(["get", "svc", "nginx", "--template={{.spec.clusterIP}}"]);
    expect(await node.mustWherry(["get", "svc", "nginx", "-o", "jsonpath={.spec.clusterIP}"])).toBe(ip);
    await eventually("the welcome page", async () =>
      (await must("curl", ["-sS", "--max-time", "5", `http://${ip}:8080/`])).includes("Welcome to nginx"),
    );
  });

  test("scale, rollout history and undo, set image", async () => {
    expect(await node.mustWherry(["scale", "deployment/nginx", "--replicas=3"])).toBe("deployment.apps/nginx scaled\n");
    await node.mustWherry(["rollout", "status", "deployment/nginx", "--timeout=60s"]);
    await node.mustWherry(["set", "image", "deployment/nginx", "nginx=nginx:1.27"]);
    await node.mustWherry(["rollout", "status", "deployment/nginx", "--timeout=90s"]);
    expect(await node.mustWherry(["rollout", "history", "deployment/nginx"])).toContain("REVISION");
    await node.mustWherry(["rollout", "undo", "deployment/nginx"]);
    await node.mustWherry(["rollout", "status", "deployment/nginx", "--timeout=90s"]);
    expect(await node.mustWherry(["get", "deployment", "nginx", "-o", "jsonpath={..image}"])).toBe("nginx");
  });

  test("apply creates, configures and leaves unchanged", async () => {
    const manifest = (value: string) =>
      JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "settings" }, data: { value } });
    const apply = (value: string) => node.mustWherry(["apply", "-f", "-"], { input: manifest(value) });
    expect(await apply("one")).toBe("configmap/settings created\n");
    expect(await apply("two")).toBe("configmap/settings configured\n");
    expect(await apply("two")).toBe("configmap/settings unchanged\n");
    // kubectl sees no change in an object that Wherry's CLI applied.
    expect(await node.mustKubectl(["apply", "-f", "-"], { input: manifest("two") })).toBe(
      "configmap/settings unchanged\n",
    );
  });

  test("logs and exec", async () => {
    await node.mustWherry(["run", "shell", "--image=busybox", "--", "sh", "-c", "echo ahoy; sleep 3600"]);
    await eventually("the log", async () => (await node.wherry(["logs", "shell"])).stdout === "ahoy\n");
    expect((await node.wherry(["exec", "-i", "shell", "--", "cat"], { input: "back" })).stdout).toBe("back");
    expect((await node.wherry(["exec", "shell", "--", "sh", "-c", "exit 3"])).code).toBe(3);
    expect(await node.mustWherry(["describe", "pod", "shell"])).toContain("Started");
  });

  test("cp copies into a container and back", async () => {
    const file = join(node.directory, "cargo");
    const content = "tea ".repeat(100_000);
    await writeFile(file, content);
    await node.mustWherry(["cp", file, "shell:/tmp/hold"]);
    expect(await node.mustWherry(["exec", "shell", "--", "wc", "-c", "/tmp/hold"])).toBe("400000 /tmp/hold\n");
    await node.mustWherry(["cp", "shell:/tmp", join(node.directory, "back")]);
    expect(await readFile(join(node.directory, "back", "hold"), "utf8")).toBe(content);
  });

  test("attach joins a container, and port-forward reaches a Service's pods", async () => {
    const command = ["sh", "-c", "while read line; do echo got $line; done"];
    const container = { name: "echo", image: "busybox", command, stdin: true, stdinOnce: true };
    const spec = { restartPolicy: "Never", containers: [container] };
    const pod = JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name: "echo" }, spec });
    await node.mustWherry(["apply", "-f", "-"], { input: pod });
    await node.mustWherry(["wait", "pod/echo", "--for=condition=Ready", "--timeout=30s"]);
    const attached = await node.wherry(["attach", "-i", "-q", "echo"], { input: "ahoy\n" });
    expect(attached.stdout).toBe("got ahoy\n");

    const port = await freePort();
    const args = ["port-forward", "service/nginx", `${port}:8080`];
    const forwarding = spawn(executable, args, { env: { ...process.env, ...node.environment() }, stdio: "ignore" });
    try {
      await eventually("the welcome page", async () =>
        (await must("curl", ["-sS", "--max-time", "5", `http://127.0.0.1:${port}/`])).includes("Welcome to nginx"),
      );
    } finally {
      forwarding.kill();
    }
  });

  test("output as json, yaml, wide and name", async () => {
    expect(JSON.parse(await node.mustWherry(["get", "pod", "shell", "-o", "json"])).metadata.name).toBe("shell");
    expect(await node.mustWherry(["get", "pod", "shell", "-o", "yaml"])).toContain("\n  name: shell\n");
    expect(await node.mustWherry(["get", "pods", "-o", "wide"])).toMatch(/IP +NODE/);
    expect(await node.mustWherry(["get", "pod", "shell", "-o", "name"])).toBe("pod/shell\n");
  });

  test("output is byte for byte the same as kubectl's", async () => {
    const data = {
      host: "*.example.com",
      mode: "0755",
      path: ".",
      long: "word ".repeat(40),
      text: "a\n  b\n",
      disk10: "",
      disk9: "1:30",
    };
    const input = JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name: "odd" }, data });
    await node.mustWherry(["apply", "-f", "-"], { input });
    for (const line of [
      "get configmap odd -o yaml",
      "get deployment nginx -o yaml",
      "get deployment nginx --subresource=scale",
      "rollout history deployment/nginx --revision=2",
      "api-resources -o wide",
      "api-versions",
      "config view",
      "config get-contexts",
    ]) {
      const args = line.split(" ");
      let [ours, theirs] = ["", ""];
      // Ages and the Deployment's status change over time, so retry until Wherry's output is stable around kubectl's.
      await eventually(`${line}: stable output`, async () => {
        ours = await node.mustWherry(args);
        theirs = await node.mustKubectl(args);
        return ours === (await node.mustWherry(args));
      });
      expect([line, ours]).toEqual([line, theirs]);
    }
  });

  test("a typo gets a suggestion and exit code 2, and a missing object gets exit code 1", async () => {
    const command = await node.wherry(["git", "pods"]);
    expect(command.code).toBe(2);
    expect(command.stderr).toContain("get");
    const resource = await node.wherry(["get", "posd"]);
    expect(resource.stderr).toContain("pods");
    const absent = await node.wherry(["get", "pod", "nobody"]);
    expect(absent.code).toBe(1);
    expect(absent.stderr).toBe('Error from server (NotFound): pods "nobody" not found\n');
  });

  test("delete", async () => {
    expect(await node.mustWherry(["delete", "deployment", "nginx"])).toBe(
      'deployment.apps "nginx" deleted from default namespace\n',
    );
    await node.mustWherry(["delete", "pod", "nginx", "shell", "--now"]);
    await eventually("all containers to be gone", async () => (await node.dockerPs()).length === 0, 60_000);
  });
});
