import { describe, expect, test } from "bun:test";
import { type RawConnection, type WebSocketClientConnection, WebSocketRejected } from "../../../env/http.ts";
import { notFound } from "../../../kinds/meta/status_error.ts";
import { type Answer, wherry } from "../../cluster.test_support.ts";

const text = (words: string) => new TextEncoder().encode(words);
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
const answer: Answer = ({ path }) => {
  if (path.endsWith("/services/web")) return service;
  if (path.includes("/pods?")) return { items: [pod] };
  return path.endsWith("/pods/web-1") ? pod : undefined;
};

/**
 * Fakes a local TCP server and a pod. A client connects twice to the first port that is opened, and sends `request`.
 * The pod responds to the first connection with `frames`, and is gone by the second. If `clientDisconnects` is set,
 * writes to the client fail.
 */
function harbour(said: string, frames: readonly Uint8Array[], protocol = "v5.channel.k8s.io", leaves = false) {
  const heard: { toPod: string[]; toClient: string; urls: string[]; listening: string[] } = {
    toPod: [],
    toClient: "",
    urls: [],
    listening: [],
  };
  const connect = (accept: (connection: RawConnection) => void): Promise<void> =>
    new Promise((over) => {
      accept({
        input: (async function* () {
          yield text(said);
        })(),
        write: async (bytes) => {
          if (leaves) throw new Error("write EPIPE");
          heard.toClient += new TextDecoder().decode(bytes);
        },
        end: over,
        close: over,
      });
    });
  return {
    heard,
    tcpServer: {
      listen: async (address: string, port: number, accept: (connection: RawConnection) => void) => {
        heard.listening.push(`${address}:${port}`);
        if (heard.listening.length === 1) void connect(accept).then(() => connect(accept));
        return { port: port === 0 ? 40_000 : port };
      },
    },
    webSocket: (url: string): WebSocketClientConnection => {
      heard.urls.push(url);
      const gone = notFound({ group: "", plural: "pods" }, "web-1").toStatus();
      if (heard.urls.length > 1) throw new WebSocketRejected(url, 404, JSON.stringify(gone));
      return {
        protocol,
        closed: Promise.resolve({ code: 1000, reason: "" }),
        send: async (frame) => void heard.toPod.push(`${frame[0]} ${new TextDecoder().decode(frame.subarray(1))}`),
        messages: (async function* () {
          yield* frames;
        })(),
        close: () => void heard.toPod.push("closed"),
      };
    },
  };
}

const port = Uint8Array.of(0x40, 0x1f);
const frame = (channel: number, bytes: Uint8Array) => Uint8Array.of(channel, ...bytes);

describe("port-forward", () => {
  test("carries both directions, closes each alone, and ends when the pod is gone", async () => {
    const { heard, ...place } = harbour("ahoy", [frame(0, port), frame(1, port), frame(0, text("AHOY"))]);
    const { code, out, err } = await wherry(["port-forward", "web-1", "8080:http"], { answer, ...place });
    expect(heard.toPod).toEqual(["0 ahoy", "255 \0"]);
    expect(heard.toClient).toBe("AHOY");
    expect(heard.urls[0]).toEndWith("/api/v1/namespaces/default/pods/web-1/portforward?ports=8000");
    expect(out).toContain("Forwarding from 127.0.0.1:8080 -> 8000\n");
    expect(out).toContain("Forwarding from [::1]:8080 -> 8000\n");
    expect(code).toBe(1);
    expect(err).toEndWith("error: lost connection to pod\n");
  });

  test("a server that cannot close one direction is told by the end of all", async () => {
    const { heard, ...place } = harbour("ahoy", [frame(0, port)], "v4.channel.k8s.io");
    await wherry(["port-forward", "web-1", "8000"], { answer, ...place });
    expect(heard.toPod).toEqual(["0 ahoy", "closed"]);
  });

  test("when who has connected leaves, the pod's side is closed too", async () => {
    const { heard, ...place } = harbour("ahoy", [frame(0, port), frame(0, text("AHOY"))], "v5.channel.k8s.io", true);
    const { err } = await wherry(["port-forward", "web-1", "8000"], { answer, ...place });
    expect(err).toStartWith("error: an error occurred forwarding 8000 -> 8000: write EPIPE\n");
    expect(heard.toPod).toContain("closed");
  });

  test("of a Service the port is the Service's, and leads to what it targets; a free one on both addresses", async () => {
    const { heard, ...place } = harbour("", []);
    await wherry(["port-forward", "svc/web", ":main", "80"], { answer, ...place });
    expect(heard.listening).toEqual(["127.0.0.1:0", "::1:40000", "127.0.0.1:80", "::1:80"]);
    expect(heard.urls[0]).toEndWith("?ports=8000");
  });

  test("what the pod refuses is told, and the next connection may do better", async () => {
    const refused = [frame(0, port), frame(1, port), frame(1, text("connection refused"))];
    const { heard, ...place } = harbour("ahoy", refused);
    const { err } = await wherry(["port-forward", "web-1", "8000", "--address=192.0.2.1"], { answer, ...place });
    expect(err).toStartWith("error: an error occurred forwarding 8000 -> 8000: connection refused\n");
    expect(heard.urls).toHaveLength(2);
    expect(heard.listening).toEqual(["192.0.2.1:8000"]);
  });

  test("ports that are none are told before anything listens", async () => {
    const told = async (...words: string[]) => (await wherry(["port-forward", ...words], { answer })).err;
    expect(await told("web-1")).toContain("list of ports are required");
    expect(await told("web-1", "1:2:3")).toContain("invalid port format '1:2:3'");
    expect(await told("web-1", "99999")).toContain("out of range");
    expect(await told("web-1", "x:80")).toContain("error parsing local port 'x'");
    expect(await told("web-1", "https")).toContain("Pod 'web-1' does not have a named port 'https'");
    expect(await told("svc/web", "81")).toContain("Service web does not have a service port 81");
    expect(await told("web-1", "80")).toContain("unable to listen on port 80: no network here");
  });
});
