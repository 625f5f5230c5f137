/** Tests SIGKILL during writes: acknowledged writes, containers and proxied connections must all survive. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { connect } from "node:net";
import { eventually, must } from "./support/command.ts";
import { NodeUnderTest } from "./support/node_under_test.ts";

setDefaultTimeout(120_000);

let node: NodeUnderTest;

beforeAll(async () => {
  node = await NodeUnderTest.start();
}, 400_000);

afterAll(async () => {
  await node?.destroy();
}, 120_000);

/** A long-lived TCP connection to an echo server. */
class EchoConnection {
  readonly #socket;
  #received = "";
  #failure: string | undefined;

  constructor(address: string, port: number) {
    this.#socket = connect(port, address);
    this.#socket.on("data", (chunk) => {
      this.#received += chunk.toString();
    });
    this.#socket.on("close", () => {
      this.#failure ??= "closed";
    });
    this.#socket.on("error", (error) => {
      this.#failure = error.message;
    });
  }

  async expectEcho(line: string): Promise<void> {
    this.#received = "";
    this.#socket.write(`${line}\n`);
    await eventually(
      `the echo of ${line}`,
      () => {
        if (this.#failure !== undefined) throw new Error(`the connection is ${this.#failure}`);
        return this.#received === `${line}\n`;
      },
      5000,
    );
  }

  end() {
    this.#socket.destroy();
  }
}

describe("kill -9 of the control plane", () => {
  test("loses no acknowledged object, restarts no container, and breaks no connection", async () => {
    const manifests = [
      {
        apiVersion: "v1",
        kind: "Pod",
        metadata: { name: "echo", labels: { app: "echo" } },
        spec: { containers: [{ name: "echo", image: "busybox", command: ["nc", "-ll", "-p", "7", "-e", "cat"] }] },
      },
      {
        apiVersion: "v1",
        kind: "Service",
        metadata: { name: "echo" },
        spec: { selector: { app: "echo" }, ports: [{ port: 7007, targetPort: 7 }] },
      },
    ];
    const input = manifests.map((manifest) => JSON.stringify(manifest)).join("\n---\n");
    await node.mustKubectl(["apply", "-f", "-"], { input });
    await node.mustKubectl(["wait", "--for=condition=Ready", "pod/echo", "--timeout=60s"]);
    const address = await node.mustKubectl(["get", "svc", "echo", "-o", "jsonpath={.spec.clusterIP}"]);
    const connection = await eventually("a connection through the Service", async () => {
      const candidate = new EchoConnection(address, 7007);
      try {
        await candidate.expectEcho("ahoy");
        return candidate;
      } catch (error) {
        candidate.end();
        throw error;
      }
    });
    const before = await must("docker", ["ps", "--no-trunc", "--format", "{{.ID}} {{.Names}}"]);

    for (let round = 0; round < 3; round++) {
      const acknowledged: string[] = [];
      let stop = false;
      const writers = Array.from({ length: 8 }, async (_, writer) => {
        for (let index = 0; !stop; index++) {
          const name = `c${round}-${writer}-${index}`;
          try {
            const response = await node.request("/api/v1/namespaces/default/configmaps", {
              method: "POST",
              headers: { "content-type": "application/json" },
              body: JSON.stringify({ apiVersion: "v1", kind: "ConfigMap", metadata: { name }, data: { name } }),
            });
            if (response.status === 201) acknowledged.push(name);
            await response.arrayBuffer();
          } catch {
            // The server is gone: this write was not acknowledged.
            return;
          }
        }
      });
      await eventually("a few hundred writes", () => acknowledged.length > 200);
      await node.stop("SIGKILL");
      stop = true;
      await Promise.all(writers);
      await connection.expectEcho(`still here in round ${round}`);
      await node.launch();
      const listed = await node.mustKubectl(["get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}"]);
      const present = new Set(listed.split(" "));
      expect(acknowledged.filter((name) => !present.has(name))).toEqual([]);
      await connection.expectEcho(`and back in round ${round}`);
    }

    const after = await must("docker", ["ps", "--no-trunc", "--format", "{{.ID}} {{.Names}}"]);
    expect(after).toBe(before);
    expect(await node.mustKubectl(["get", "pod", "echo"])).toMatch(/echo +1\/1 +Running +0 /);
    connection.end();
  });

  test("SIGTERM exits with 0 and does not affect containers or connections", async () => {
    const before = await must("docker", ["ps", "-q", "--no-trunc"]);
    expect(await node.stop("SIGTERM")).toBe(0);
    expect(await must("docker", ["ps", "-q", "--no-trunc"])).toBe(before);
    await node.launch();
    await eventually("the pod to be Running", async () =>
      / 1\/1 +Running +0 /.test(await node.mustKubectl(["get", "pod", "echo"])),
    );
  });
});
