import { expect, test } from "bun:test";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { formatError } from "../errors.ts";
import { connectionFailure } from "./connection_errors.ts";

const root = join(import.meta.dirname, "..", "..", "..");
const scriptPath = join(import.meta.dirname, "testdata", "connection_outcomes.ts");
const deno = join(root, "node_modules", "@deno", `linux-${process.arch}-glibc`, "deno");
/**
 * The expected message for each scenario in connection_outcomes.ts. "reached" means that the request got through to the
 * server. The first three scenarios differ in the TLS server name that the client sets:
 * - `serverName`: a name that is in the certificate.
 * - `noServerName`: no name, so the certificate is checked against the IP address.
 * - `wrongServerName`: a name that is not in the certificate.
 */
const expected = {
  serverName: /reached$/,
  noServerName: /certificate is not valid for "127.0.0.1".*--tls-san 127.0.0.1/,
  wrongServerName: /certificate is not valid for "other.test"/,
  unknownCa: /not signed by the CA in your kubeconfig/,
  expired: /has expired or is not valid yet/,
  refused: /was refused - did you specify the right host or port/,
  reset: /Check that the port is that of the API server/,
  notTls: /Check that the port is that of the API server/,
  webPage: /does not look like a Kubernetes API server|^reached$/,
};

test.each([
  ["Bun", process.execPath, [scriptPath]],
  ["Deno", deno, ["run", "--allow-all", "--config", join(root, "deno.json"), scriptPath]],
])(
  "on %s, every transport reports each kind of connection error with a specific message",
  async (_, runtime, args) => {
    const outcomes = JSON.parse((await promisify(execFile)(runtime, args, { timeout: 50_000 })).stdout);
    const unexpected = Object.entries(expected).flatMap(([scenario, pattern]) =>
      ["request", "watch", "webSocket", "relay"]
        .filter((transport) => !pattern.test(outcomes[scenario][transport]))
        .map((transport) => `${scenario}, ${transport}: ${outcomes[scenario][transport]}`),
    );
    expect(unexpected).toEqual([]);
  },
  60_000,
);

test.each([
  ["ENOTFOUND", "its name cannot be resolved"],
  ["EAI_AGAIN", "its name cannot be resolved"],
  ["ETIMEDOUT", "the connection timed out"],
  ["EHOSTUNREACH", "there is no route to it"],
])("explains %s without quoting the runtime's error message", (code, text) => {
  const access = { server: "https://api.test", tls: {}, token: undefined, namespace: undefined };
  const message = formatError(connectionFailure(access, new Error("raw", { cause: { code } })));
  expect(message).toStartWith(`Unable to connect to the server api.test: ${text}`);
  expect(message).not.toContain("raw");
});

test("an unexpected exception is reported as a bug, on one line", () => {
  expect(formatError(new TypeError("x is undefined"))).toMatch(/^error: the command failed unexpectedly.*report it.*$/);
});
