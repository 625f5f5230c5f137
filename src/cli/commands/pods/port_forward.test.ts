import { describe, expect, test } from "bun:test";
import { type RawConnection, type WebSocketClientConnection, WebSocketRejected } from "../../../env/http.ts";
import { notFound } from "../../../kinds/meta/status_error.ts";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const encode = (value: string) => new TextEncoder().encode(value);
const pod = {
  metadata: { name: "web-1", namespace: "default", labels: { app: "web" } },
  spec: { containers: [{ name: "nginx", ports: [{ name: "http", containerPort: 8000 }] }] },
  status: { phase: "Running" },
};
const service = {
  apiVersion: "v1",
  kind: "Service",
  metadata: { name: "web" },
  spec: { clusterIP: "10.43.0.9", selector: { app: "web" }, ports: [{ name: "main", port: 80, targetPort: "http" }] },
};
const respond: Responder = ({ path }) => {
  if (path.endsWith("/services/web")) return service;
  if (path.includes("/pods?")) return { items: [pod] };
  return path.endsWith("/pods/web-1") ? pod : undefined;
};

/**
 * Fakes a local TCP server, a client and a pod. As soon as the command listens on a port, the client connects twice and
 * sends `request` each time:
 * 1. On the first connection, the pod responds with `frames`.
 * 2. On the second connection, the API returns 404, as if the pod had been deleted. This ends the command.
 * If `clientDisconnects` is set, writes to the client fail.
 */
function fakeNetwork(
  request: string,
  frames: readonly Uint8Array[],
  protocol = "v5.channel.k8s.io",
  clientDisconnects = false,
) {
  const recorded: { toPod: string[]; toClient: string; urls: string[]; listening: string[] } = {
    toPod: [],
    toClient: "",
    urls: [],
    listening: [],
  };
  const connect = (accept: (connection: RawConnection) => void): Promise<void> =>
    new Promise((resolve) => {
      accept({
        input: (async function* () {
          yield encode(request);
        })(),
        write: async (bytes) => {
          if (clientDisconnects) throw new Error("write EPIPE");
          recorded.toClient += new TextDecoder().decode(bytes);
        },
        end: resolve,
        close: resolve,
      });
    });
  return {
    recorded,
    tcpServer: {
      listen: async (address: string, port: number, accept: (connection: RawConnection) => void) => {
        recorded.listening.push(`${address}:${port}`);
        if (recorded.listening.length === 1) void connect(accept).then(() => connect(accept));
        return { port: port === 0 ? 40_000 : port };
      },
    },
    webSocket: (url: string): WebSocketClientConnection => {
      recorded.urls.push(url);
      const gone = notFound({ group: "", plural: "pods" }, "web-1").toStatus();
      if (recorded.urls.length > 1) throw new WebSocketRejected(url, 404, JSON.stringify(gone));
      return {
        protocol,
        closed: Promise.resolve({ code: 1000, reason: "" }),
        send: async (frame) => void recorded.toPod.push(`${frame[0]} ${new TextDecoder().decode(frame.subarray(1))}`),
        messages: (async function* () {
          yield* frames;
        })(),
        close: () => void recorded.toPod.push("closed"),
      };
    },
  };
}

/** Port 8000 in little-endian order. It is the first message on each channel. */
const portBytes = Uint8Array.of(0x40, 0x1f);
const frame = (channel: number, bytes: Uint8Array) => Uint8Array.of(channel, ...bytes);

describe("port-forward", () => {
  test("forwards data in both directions until the pod is gone", async () => {
    const { recorded, ...fakes } = fakeNetwork("ahoy", [
      frame(0, portBytes),
      frame(1, portBytes),
      frame(0, encode("AHOY")),
    ]);
    const { code, out, err } = await wherry(["port-forward", "web-1", "8080:http"], { respond, ...fakes });
    expect(recorded.toPod).toEqual(["0 ahoy", "255 \0"]);
    expect(recorded.toClient).toBe("AHOY");
    expect(recorded.urls[0]).toEndWith("/api/v1/namespaces/default/pods/web-1/portforward?ports=8000");
    expect(out).toContain("Forwarding from 127.0.0.1:8080 -> 8000\n");
    expect(out).toContain("Forwarding from [::1]:8080 -> 8000\n");
    expect(code).toBe(1);
    expect(err).toEndWith("error: lost connection to pod\n");
  });

  test("closes the entire stream if the protocol does not support half-close", async () => {
    const { recorded, ...fakes } = fakeNetwork("ahoy", [frame(0, portBytes)], "v4.channel.k8s.io");
    await wherry(["port-forward", "web-1", "8000"], { respond, ...fakes });
    expect(recorded.toPod).toEqual(["0 ahoy", "closed"]);
  });

  test("closes the pod's side if the client disconnects", async () => {
    const { recorded, ...fakes } = fakeNetwork(
      "ahoy",
      [frame(0, portBytes), frame(0, encode("AHOY"))],
      "v5.channel.k8s.io",
      true,
    );
    const { err } = await wherry(["port-forward", "web-1", "8000"], { respond, ...fakes });
    expect(err).toStartWith("error: an error occurred forwarding 8000 -> 8000: write EPIPE\n");
    expect(recorded.toPod).toContain("closed");
  });

  test("maps a Service port to its target port", async () => {
    const { recorded, ...fakes } = fakeNetwork("", []);
    await wherry(["port-forward", "svc/web", ":main", "80"], { respond, ...fakes });
    expect(recorded.listening).toEqual(["127.0.0.1:0", "::1:40000", "127.0.0.1:80", "::1:80"]);
    expect(recorded.urls[0]).toEndWith("?ports=8000");
  });

  test("reports a refused connection, and keeps accepting new ones", async () => {
    const refusalFrames = [frame(0, portBytes), frame(1, portBytes), frame(1, encode("connection refused"))];
    const { recorded, ...fakes } = fakeNetwork("ahoy", refusalFrames);
    const { err } = await wherry(["port-forward", "web-1", "8000", "--address=192.0.2.1"], { respond, ...fakes });
    expect(err).toStartWith("error: an error occurred forwarding 8000 -> 8000: connection refused\n");
    expect(recorded.urls).toHaveLength(2);
    expect(recorded.listening).toEqual(["192.0.2.1:8000"]);
  });

  test("rejects invalid ports, and reports a failure to listen", async () => {
    const stderrOf = async (...args: string[]) => (await wherry(["port-forward", ...args], { respond })).err;
    expect(await stderrOf("web-1")).toContain("list of ports are required");
    expect(await stderrOf("web-1", "1:2:3")).toContain("invalid port format '1:2:3'");
    expect(await stderrOf("web-1", "99999")).toContain("out of range");
    expect(await stderrOf("web-1", "x:80")).toContain("error parsing local port 'x'");
    expect(await stderrOf("web-1", "https")).toContain("Pod 'web-1' does not have a named port 'https'");
    expect(await stderrOf("svc/web", "81")).toContain("Service web does not have a service port 81");
    expect(await stderrOf("web-1", "80")).toContain("unable to listen on port 80: no network here");
  });
});

test("port-forward rejects a Service without a selector", async () => {
  const { recorded, ...fakes } = fakeNetwork("", []);
  const withoutSelector = { ...service, spec: { ports: service.spec.ports } };
  const { code, err } = await wherry(["port-forward", "service/web", "8080:80"], {
    respond: (request) => (request.path.endsWith("/services/web") ? withoutSelector : respond(request)),
    ...fakes,
  });
  expect(err).toContain('service "web" is defined without a selector');
  expect(code).toBe(1);
  expect(recorded.urls).toEqual([]);
});
