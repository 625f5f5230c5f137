import { describe, expect, test } from "bun:test";
import { type WebSocketClientConnection, WebSocketRejected } from "../../env/http.ts";
import { badRequest } from "../../kinds/meta/status_error.ts";
import { type Responder, wherry } from "../cluster.test_support.ts";

const pod = {
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name: "web", namespace: "default" },
  spec: { containers: [{ name: "nginx" }, { name: "side" }] },
  status: { phase: "Running" },
};
const respond: Responder = ({ path }) => (path.endsWith("/pods/web") ? pod : undefined);
const channelFrame = (channel: number, text: string) => Uint8Array.of(channel, ...new TextEncoder().encode(text));

/** A fake container that sends `frames` after it has received `inputCount` input frames. */
function fakeContainer(frames: readonly Uint8Array[], inputCount = 0) {
  const received: Uint8Array[] = [];
  let url = "";
  let onInputComplete: () => void = () => undefined;
  const connection: WebSocketClientConnection = {
    protocol: "v5.channel.k8s.io",
    closed: Promise.resolve({ code: 1006, reason: "gone" }),
    async send(frame) {
      received.push(frame);
      if (received.length >= inputCount) onInputComplete();
    },
    messages: (async function* () {
      if (inputCount > 0)
        await new Promise<void>((resolve) => {
          onInputComplete = resolve;
          if (received.length >= inputCount) resolve();
        });
      yield* frames;
    })(),
    close: () => undefined,
  };
  return {
    received,
    url: () => new URL(url),
    webSocket: (requestedUrl: string) => {
      url = requestedUrl;
      return connection;
    },
  };
}

const success = channelFrame(3, '{"metadata":{},"status":"Success"}');
const exitStatusFrame = (code: number) =>
  channelFrame(
    3,
    `{"status":"Failure","reason":"NonZeroExitCode","details":{"causes":[{"reason":"ExitCode","message":"${code}"}]}}`,
  );

describe("exec", () => {
  test("runs the command in the first container and forwards stdout and stderr", async () => {
    const remote = fakeContainer([channelFrame(1, "out"), channelFrame(2, "err"), success]);
    const { code, out, err } = await wherry(["exec", "web", "--", "ls", "-l", "a b"], {
      respond,
      webSocket: remote.webSocket,
    });
    expect({ code, out }).toEqual({ code: 0, out: "out" });
    expect(err).toBe('Defaulted container "nginx" out of: nginx, side\nerr');
    expect(remote.url().pathname).toBe("/api/v1/namespaces/default/pods/web/exec");
    expect([...remote.url().searchParams]).toEqual([
      ["command", "ls"],
      ["command", "-l"],
      ["command", "a b"],
      ["container", "nginx"],
      ["stdout", "true"],
      ["stderr", "true"],
    ]);
  });

  test("exits with the process's exit code", async () => {
    const { webSocket } = fakeContainer([exitStatusFrame(3)]);
    const { code, err } = await wherry(["exec", "web", "-c", "side", "--", "false"], { respond, webSocket });
    expect({ code, err }).toEqual({ code: 3, err: "command terminated with exit code 3\n" });
  });

  test("-i forwards standard input and then closes it", async () => {
    const remote = fakeContainer([channelFrame(1, "echo"), success], 2);
    const { out } = await wherry(["exec", "-i", "web", "-c", "side", "--", "cat"], {
      respond,
      webSocket: remote.webSocket,
      input: "hello",
    });
    expect(out).toBe("echo");
    expect(remote.received).toEqual([channelFrame(0, "hello"), Uint8Array.of(255, 0)]);
    expect(remote.url().searchParams.get("stdin")).toBe("true");
  });

  test("-t sends the terminal size, and does not request stderr", async () => {
    const remote = fakeContainer([success], 1);
    await wherry(["exec", "-t", "web", "-c", "side", "--", "sh"], {
      respond,
      webSocket: remote.webSocket,
      terminal: true,
    });
    expect(remote.received).toEqual([channelFrame(4, '{"Width":120,"Height":40}\n')]);
    expect(remote.url().searchParams.get("tty")).toBe("true");
    expect(remote.url().searchParams.has("stderr")).toBe(false);
  });

  test("-t without a terminal warns and continues without a TTY", async () => {
    const remote = fakeContainer([success]);
    const { err } = await wherry(["exec", "-t", "web", "-c", "side", "--", "sh"], {
      respond,
      webSocket: remote.webSocket,
    });
    expect(err).toBe("Unable to use a TTY - input is not a terminal or the right kind of file\n");
    expect(remote.url().searchParams.has("tty")).toBe(false);
  });

  test("a broken connection is an error", async () => {
    const { webSocket } = fakeContainer([channelFrame(1, "half")]);
    const { code, err } = await wherry(["exec", "web", "-c", "side", "--", "x"], { respond, webSocket });
    expect(code).toBe(1);
    expect(err).toBe("error: lost the connection to the container: code 1006, gone\n");
  });

  test("prints the server's error from the status channel", async () => {
    const { webSocket } = fakeContainer([
      channelFrame(3, '{"status":"Failure","reason":"InternalError","message":"no such container"}'),
    ]);
    const { code, err } = await wherry(["exec", "web", "-c", "side", "--", "x"], { respond, webSocket });
    expect({ code, err }).toEqual({ code: 1, err: "Error from server (InternalError): no such container\n" });
  });

  test("rejects a missing -- and an unknown container", async () => {
    expect((await wherry(["exec", "web", "ls"], { respond })).code).toBe(2);
    const { err } = await wherry(["exec", "web", "-c", "no", "--", "ls"], { respond });
    expect(err).toBe("error: container no not found in pod web; it has nginx, side\n");
  });
});

test("run -i prints the log of a container that exited before it could be attached", async () => {
  const notRunning = JSON.stringify(badRequest("it is not running").toStatus());
  const failingWebSockets = [
    (url: string): WebSocketClientConnection => {
      throw new WebSocketRejected(url, 400, notRunning);
    },
    fakeContainer([channelFrame(3, notRunning)]).webSocket,
  ];
  for (const failingWebSocket of failingWebSockets) {
    let state: object = { running: {} };
    const { code, out } = await wherry(["run", "x", "--image=busybox", "--restart=Never", "-i", "--", "echo"], {
      respond: ({ method, path }) => {
        if (path.includes("/pods/x/log")) return new Response("hello\n");
        if (method !== "POST" && !path.endsWith("/pods/x")) return undefined;
        const status = { phase: "running" in state ? "Running" : "Failed", containerStatuses: [{ name: "x", state }] };
        return {
          ...pod,
          metadata: { name: "x" },
          spec: { restartPolicy: "Never", containers: [{ name: "x" }] },
          status,
        };
      },
      webSocket: (url) => {
        state = { terminated: { exitCode: 4 } };
        return failingWebSocket(url);
      },
    });
    expect({ code, out }).toEqual({ code: 4, out: "hello\n" });
  }
});

describe("attach", () => {
  test("attaches to the named container", async () => {
    const remote = fakeContainer([channelFrame(1, "ahoy"), success], 2);
    const { code, out, err } = await wherry(["attach", "web", "-i", "-c", "side"], {
      respond,
      webSocket: remote.webSocket,
      input: "hi",
    });
    expect({ code, out }).toEqual({ code: 0, out: "ahoy" });
    expect(err).toBe("If you don't see a command prompt, try pressing enter.\n");
    expect(remote.url().pathname).toBe("/api/v1/namespaces/default/pods/web/attach");
    expect(remote.url().search).toBe("?container=side&stdin=true&stdout=true&stderr=true");
    expect(remote.received[0]).toEqual(channelFrame(0, "hi"));
  });

  test("rejects a completed pod and a missing argument", async () => {
    const completed = { ...pod, status: { phase: "Succeeded" } };
    expect((await wherry(["attach", "web"], { respond: () => completed })).err).toContain("completed pod");
    expect(await wherry(["attach"])).toMatchObject({ code: 2, requests: [] });
  });
});
