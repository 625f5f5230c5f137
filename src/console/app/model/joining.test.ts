import { expect, test } from "bun:test";
import { bootstrapTokenSecret } from "../../../wherry_api/cluster/bootstrap_token.ts";
import { serverUrl, tokenSummary } from "./joining.ts";

test("a join token's summary lists the node roles that it allows, and omits the secret", () => {
  const summary = (role?: "agent") => {
    const { stringData = {} } = bootstrapTokenSecret("abc123", "secret", "2027-01-01T00:00:00Z", "Küche", role);
    const entries = Object.entries(stringData).map(([key, text]) => [key, Buffer.from(text).toString("base64")]);
    return tokenSummary(Object.fromEntries(entries));
  };
  const expiresAt = "2027-01-01T00:00:00Z";
  expect(summary("agent")).toEqual({ id: "abc123", roles: ["agent"], expiresAt, description: "Küche" });
  // A token without a role allows all three: agent, server and witness.
  expect(summary()?.roles).toHaveLength(3);
  expect(tokenSummary({ "token-id": btoa("abc123") })).toBeUndefined();
});

test("a node joins through a connected server, not through the console's hostname", () => {
  const member = (url: string, connected: boolean) =>
    ({ id: url, name: url, role: "voter", isLeader: false, connected, clientUrls: [url] }) as const;
  const members = [member("https://a:6443", false), member("https://b:6443", true), member("https://c:6443", true)];
  // `tolerates` is the number of members that can fail before quorum is lost.
  const cluster = { members, tolerates: 0, hasQuorum: true };
  expect(serverUrl(cluster, "https://console.example.com")).toBe("https://b:6443");
  expect(serverUrl(cluster, "https://c:6443")).toBe("https://c:6443");
  expect(serverUrl(undefined, "https://d:6443")).toBe("https://d:6443");
});
