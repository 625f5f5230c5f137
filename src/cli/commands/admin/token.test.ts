import { expect, test } from "bun:test";
import { wherry } from "../../cluster.test_support.ts";

const secret = (fields: Record<string, string>) => ({
  metadata: { name: `bootstrap-token-${fields["token-id"]}` },
  data: Object.fromEntries(
    Object.entries({ "token-secret": "0123456789abcdef", ...fields }).map(([key, value]) => [key, btoa(value)]),
  ),
});

test("token create omits the role field by default, because older servers reject it", async () => {
  const respond = () => ({ token: "w1.x", expiresAt: "" });
  const bodyOf = async (...flags: string[]) =>
    (await wherry(["token", "create", ...flags], { respond })).requests.find(({ body }) => body)?.body;
  expect(await bodyOf()).toEqual({ ttlSeconds: 86_400, description: "" });
  expect(await bodyOf("--role", "agent")).toMatchObject({ role: "agent" });
  expect((await wherry(["token", "create", "--role", "worker"], { respond })).code).toBe(2);
});

test("token create prints only the token on standard output, and the join command beside it", async () => {
  const members = [
    { connected: true },
    { connected: false, clientUrls: ["https://10.0.0.1:6443"] },
    { connected: true, clientUrls: ["https://10.0.0.2:6443"] },
  ];
  const respond = () => ({ token: "w1.x", expiresAt: "", members });
  for (const [role, flag] of Object.entries({ server: "", agent: "--agent ", witness: "--witness " })) {
    const { out, err } = await wherry(["token", "create", "--role", role], { respond });
    expect(out).toBe("w1.x\n");
    expect(err).toEndWith(`  wherry join ${flag}--server https://10.0.0.2:6443 --token w1.x\n`);
  }
});

test("token list shows the role and expiry of join tokens, without their secrets", async () => {
  const items = [
    secret({ "token-id": "aaaaaa", expiration: "2020-01-01T00:00:00Z", "usage-bootstrap-wherry-join": "true" }),
    secret({
      "token-id": "bbbbbb",
      expiration: "2099-01-01T00:00:00Z",
      "usage-bootstrap-wherry-join-agent": "true",
      description: "shop",
    }),
    secret({ "token-id": "cccccc", "usage-bootstrap-authentication": "true" }),
  ];
  const { out } = await wherry(["token", "list"], { respond: () => ({ items }) });
  expect(
    out
      .trimEnd()
      .split("\n")
      .map((line) => line.trim().split(/ {2,}/)),
  ).toEqual([
    ["ID", "ROLE", "EXPIRES", "DESCRIPTION"],
    ["aaaaaa", "any", "2020-01-01T00:00:00Z (expired)"],
    ["bbbbbb", "agent", "2099-01-01T00:00:00Z", "shop"],
  ]);
});

test("token revoke accepts an ID or a full token, and does not echo an invalid argument", async () => {
  const fullToken = `w1.${"0".repeat(64)}.abc123.0123456789abcdef`;
  for (const token of ["abc123", fullToken]) {
    const { out, requests } = await wherry(["token", "revoke", token], { respond: () => ({}) });
    expect([out, requests.at(-1)?.path]).toEqual([
      'token "abc123" revoked\n',
      "/api/v1/namespaces/kube-system/secrets/bootstrap-token-abc123",
    ]);
  }
  const { code, err } = await wherry(["token", "revoke", `${fullToken}x`]);
  expect([code, err.includes("0123456789abcdef")]).toEqual([2, false]);
  expect((await wherry(["token", "revoke", "abc123"])).err).toContain('token "abc123" not found');
});
