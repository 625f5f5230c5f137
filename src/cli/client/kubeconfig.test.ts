import { expect, test } from "bun:test";
import { type KubeconfigOverrides, resolveClusterAccess } from "./kubeconfig.ts";

const pem = (label: string, body: string) => `-----BEGIN ${label}-----\n${body}\n-----END ${label}-----\n`;
const ca = pem("CERTIFICATE", "CA");
const key = pem("PRIVATE KEY", "KEY");
const content = {
  "current-context": "one",
  contexts: [
    { name: "one", context: { cluster: "c", user: "u", namespace: "harbour" } },
    { name: "two", context: { cluster: "gone", user: "u" } },
    { name: "files", context: { cluster: "f", user: "f" } },
  ],
  clusters: [
    { name: "c", cluster: { server: "https://boat:6443/", "certificate-authority-data": btoa(ca) } },
    { name: "f", cluster: { server: "https://boat", "certificate-authority": "ca.pem" } },
  ],
  users: [
    { name: "u", user: { token: "t" } },
    { name: "f", user: { "client-certificate": "me.crt", "client-key-data": btoa(key), tokenFile: "token" } },
  ],
};
const readText = async (path: string) => (path === "token" ? "token's text\n" : pem("CERTIFICATE", path));
const resolveAccess = (context?: string, overrides: KubeconfigOverrides = {}) =>
  resolveClusterAccess({ path: "/k", content, overrides: { context, ...overrides }, readText });

test("resolves the current context's server, CA, token and namespace", async () => {
  expect(await resolveAccess()).toEqual({
    server: "https://boat:6443",
    tls: { caPem: ca },
    token: "t",
    namespace: "harbour",
  });
});

test("reads certificates and tokens from referenced files", async () => {
  expect(await resolveAccess("files")).toMatchObject({
    tls: { caPem: pem("CERTIFICATE", "ca.pem"), certificatePem: pem("CERTIFICATE", "me.crt"), privateKeyPem: key },
    token: "token's text",
  });
});

test("reports an unknown context or cluster", async () => {
  await expect(resolveAccess("three")).rejects.toThrow(
    'has no context "three"; choose one with --context (available: "one", "two", "files")',
  );
  await expect(resolveAccess("two")).rejects.toThrow('refers to the cluster "gone", which that file does not define');
});

test("rejects an invalid kubeconfig with its path and the cause", async () => {
  const broken = resolveClusterAccess({ path: "/k", content: { clusters: [{ name: 1 }] }, overrides: {}, readText });
  await expect(broken).rejects.toThrow(/kubeconfig \/k cannot be read: .*expected string/s);
});

test("flags override the cluster, user, server and token", async () => {
  expect(await resolveAccess("one", { cluster: "f", user: "f" })).toMatchObject({
    server: "https://boat",
    token: "token's text",
  });
  const { server, tls, token } = await resolveAccess("files", { server: "https://other:1/", token: "mine" });
  expect([server, tls.certificatePem, token]).toEqual(["https://other:1", undefined, "mine"]);
  await expect(resolveAccess("one", { cluster: "x" })).rejects.toThrow('has no cluster "x" (available: "c", "f")');
  await expect(resolveAccess("one", { user: "x" })).rejects.toThrow('has no user "x" (available: "u", "f")');
});

test("never sends a token over plain HTTP", async () => {
  for (const overrides of [{}, { token: "mine" }])
    expect(await resolveAccess("one", { server: "HTTP://localhost:8001", ...overrides })).toMatchObject({
      token: undefined,
    });
});
