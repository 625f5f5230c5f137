import { expect, test } from "bun:test";
import { caFingerprintOf, linkOfCode, newCode } from "../../cluster/access/codes.ts";
import { SeededRandom } from "../../sim/random.ts";
import { type Responder, wherry } from "../cluster.test_support.ts";
import { versionWarning } from "./server_version.ts";

test.each([
  ["0.6.0+g0123abcd", "0.6.3+g0123abcd", undefined],
  ["0.6.2", "0.6.0-dev.20270105082251+g0123abcd", undefined],
  ["0.6.0", "", undefined],
  ["0.6.0", "0.5.9", "too old"],
  ["0.10.0", "0.9.0", "too old"],
  ["0.6.0", "0.7.0", "too new"],
  ["0.6.0", "1.6.0", "too new"],
])("for the client %s, the server '%s' is %s", (client, server, verdict) => {
  expect(versionWarning(client, server)?.match(/too \w+/)?.[0]).toBe(verdict);
});

/** The test's client has the version 0.1.0. The command makes two requests. */
async function list(headers: Record<string, string>, version: Responder = () => undefined, isClient = true) {
  const respond: Responder = (request) =>
    request.path === "/version"
      ? version(request)
      : Response.json({ apiVersion: "v1", kind: "Pod", metadata: { name: "a" } }, { headers });
  const args = ["get", "pods", "a", "b", "-o", "name"];
  const { code, out, err, requests } = await wherry(args, { isClient, respond, maxTimerMs: 1000 });
  expect([code, out]).toEqual([0, "pod/a\npod/a\n"]);
  return { err, extraRequests: requests.length - 2 };
}

const quiet = { err: "", extraRequests: 0 };

test("the version in a response costs no request, and a mismatch is reported once, on standard error", async () => {
  expect(await list({ "audit-id": "1", "wherry-version": "0.1.4" })).toEqual(quiet);
  expect(await list({ "audit-id": "1", "wherry-version": "0.2.0+g0123abcd" })).toEqual({
    err: expect.stringMatching(
      /^Warning: the server \(Wherry 0\.2\.0\) is too new for this client \(0\.1\.0\)[^\n]+\n$/,
    ),
    extraRequests: 0,
  });
});

test("a server that sends no version is asked for it once", async () => {
  const { err, extraRequests } = await list({ "audit-id": "1" }, () => ({ gitVersion: "v1.37.0+wherry.0.0.9" }));
  expect([err, extraRequests]).toEqual([expect.stringContaining("too old"), 1]);
});

test("nothing is said about another Kubernetes, or if the version cannot be read", async () => {
  for (const version of [() => ({ gitVersion: "v1.31.0+k3s1" }), () => new Response("<html>"), () => undefined])
    expect((await list({ "audit-id": "1" }, version)).err).toBe("");
});

test("the server's executable checks too, because it also serves as a laptop's client", async () => {
  const { err } = await list({ "audit-id": "1", "wherry-version": "0.0.1" }, undefined, /* isClient */ false);
  expect(err).toContain("too old");
});

test("login reports a mismatch, although the response to a login has no version", async () => {
  const location = { addresses: ["192.0.2.7:6443"], caFingerprint: caFingerprintOf("ca") };
  const link = linkOfCode("192.0.2.7", newCode(new SeededRandom(1), "0".repeat(32), location));
  const headers = { "audit-id": "1", "wherry-version": "0.2.0" };
  const respond: Responder = ({ path }) =>
    path === "/cacerts" ? new Response("ca") : path === "/version" ? Response.json({}, { headers }) : undefined;
  expect((await wherry(["login", link], { isClient: true, respond })).err).toContain("too new");
});
