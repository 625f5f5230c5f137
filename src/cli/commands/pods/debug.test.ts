import { describe, expect, test } from "bun:test";
import type { WebSocketClientConnection } from "../../../env/http.ts";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const podsPath = "/api/v1/namespaces/default/pods";
const pod = {
  metadata: { name: "web", namespace: "default" },
  spec: { containers: [{ name: "nginx" }], ephemeralContainers: [{ name: "debugger" }] },
  status: { phase: "Running", ephemeralContainerStatuses: [{ name: "debugger-2", state: { running: {} } }] },
};
const respond: Responder = ({ method, path: requestPath, body }) => {
  if (requestPath === "/api/v1/nodes/boat") return { metadata: { name: "boat" } };
  if (method === "POST" && requestPath === `${podsPath}?fieldManager=kubectl-run`)
    return { ...(body as object), metadata: { name: "node-debugger-boat-x" } };
  return requestPath.startsWith(`${podsPath}/web`) ? pod : undefined;
};

describe("debug", () => {
  test("adds an ephemeral container with an unused name", async () => {
    const args = ["debug", "web", "--image=busybox", "--target=nginx", "--env=A=b", "--", "sh", "-c", "ps"];
    const { err, requests } = await wherry(args, { respond });
    expect(err).toBe("Defaulting debug container name to debugger-2.\n");
    const { method, path: requestPath, body } = requests.at(-1) ?? {};
    expect([method, requestPath]).toEqual(["PATCH", `${podsPath}/web/ephemeralcontainers`]);
    const ephemeralContainer = {
      name: "debugger-2",
      image: "busybox",
      command: ["sh", "-c", "ps"],
      env: [{ name: "A", value: "b" }],
      securityContext: { capabilities: { add: ["SYS_PTRACE"] } },
      targetContainerName: "nginx",
    };
    expect(body).toEqual({ spec: { ephemeralContainers: [ephemeralContainer] } });
  });

  test("-i attaches to the container once it is running", async () => {
    const urls: string[] = [];
    const webSocket = (url: string): WebSocketClientConnection => {
      urls.push(url);
      return {
        protocol: "v5.channel.k8s.io",
        closed: Promise.resolve({ code: 1000, reason: "" }),
        send: async () => undefined,
        messages: (async function* () {
          yield new TextEncoder().encode("\u0001ahoy\n");
          yield new TextEncoder().encode('\u0003{"status":"Success"}');
        })(),
        close: () => undefined,
      };
    };
    const { code, out } = await wherry(["debug", "web", "--image=busybox", "-i", "-q"], { respond, webSocket });
    expect([code, out]).toEqual([0, "ahoy\n"]);
    expect(urls[0]).toContain("/pods/web/attach?container=debugger-2&stdin=true");
  });

  test("debugs a node with a pod that has the host's files and PID namespace", async () => {
    const { err, requests } = await wherry(["debug", "node/boat", "--image=busybox", "--profile=sysadmin"], {
      respond,
    });
    expect(err).toContain("Creating debugging pod node-debugger-boat-x with container debugger on node boat.");
    expect(requests.at(-1)?.body).toMatchObject({
      metadata: { generateName: "node-debugger-boat-" },
      spec: {
        nodeName: "boat",
        hostPID: true,
        containers: [{ securityContext: { privileged: true }, volumeMounts: [{ mountPath: "/host" }] }],
      },
    });
  });

  test("rejects missing arguments, a container name in use and an unknown --target", async () => {
    const stderrOf = async (...args: string[]) => (await wherry(["debug", ...args], { respond })).err;
    expect(await stderrOf()).toContain("NAME or TYPE/NAME is required");
    expect(await stderrOf("web")).toContain("you must specify --image");
    expect(await stderrOf("web", "--image=x", "-c", "nginx")).toContain('already has a container "nginx"');
    expect(await stderrOf("web", "--image=x", "--target=db")).toContain('no container "db" for --target; it has nginx');
  });
});
