import { expect, test } from "bun:test";
import { fieldOf } from "../../../lib/record.ts";
import { wherry } from "../../cluster.test_support.ts";

const files = {
  "/home/me/dns.env": "# Hetzner\r\nexport API_TOKEN='pa$$word'\r\n\r\nAPI_TTL=60\n",
  "/home/me/bare.env": "pa$$word\n",
  "/home/me/empty.env": "\n",
  "/home/me/hook.env": "LEGO_DEPLOY_HOOK=x",
  "/home/me/file.env": "API_TOKEN_FILE=/root/token",
};
const saved = {
  provider: "hetzner",
  credentials: { API_TOKEN: "pa$$word", API_TTL: "60" },
  namespaces: ["default"],
  resolvers: [],
  propagationCheck: true,
};
const secret = { metadata: { resourceVersion: "7" }, data: { "example.com": btoa(JSON.stringify(saved)) } };

async function setZone(args: string, stored?: object) {
  const result = await wherry(["set", "dns-zone", ...args.split(" ").filter(Boolean)], {
    files,
    respond: ({ method, path }) => (method === "GET" && path.includes("/secrets/") ? stored : {}),
  });
  expect(result.out + result.err).not.toContain("pa$$word");
  return { ...result, writes: result.requests.filter(({ method }) => method !== "GET") };
}

test.each([
  ["Example.com. --provider hetzner --credentials dns.env --namespaces default", undefined, saved],
  ["example.com --namespaces a,b", secret, { ...saved, namespaces: ["a", "b"] }],
  [
    "example.com --resolvers 192.0.2.53,[2001:db8::1]:54 --no-propagation-check",
    secret,
    { ...saved, resolvers: ["192.0.2.53:53", "[2001:db8::1]:54"], propagationCheck: false },
  ],
  ["example.com --remove", secret, null],
])("set dns-zone %s stores the zone", async (args, stored, expected) => {
  const { code, writes } = await setZone(args, stored);
  const value = fieldOf(writes[0]?.body, "data", "example.com");
  expect([code, typeof value === "string" ? JSON.parse(atob(value)) : value]).toEqual([0, expected]);
});

test("set dns-zone lists the zones without their credentials", async () => {
  const { out } = await setZone("", secret);
  expect(out).toBe("example.com: provider hetzner with API_TOKEN, API_TTL; namespaces default\n");
});

test.each([
  ["*.example.com --namespaces a", "is not a hostname"],
  ["--namespaces a", "specify the zone"],
  ["example.org --provider hetzner --credentials dns.env", "needs --namespaces"],
  ["example.org --credentials dns.env --namespaces a", "needs --provider"],
  ["example.com --provider desec", "needs --credentials"],
  ["example.com --provider exec", "needs a program"],
  ["example.com --namespaces a,", '"" is not a namespace'],
  ["example.com --resolvers 192.0.2.53:0", "is not an address"],
  ["example.com --credentials bare.env", "line 1 of bare.env is not of the form NAME=VALUE"],
  ["example.com --credentials empty.env", "has no variables"],
  ["example.com --credentials hook.env", "is not a variable of a provider"],
  ["example.com --credentials file.env", "give the value itself"],
  ["example.com --remove --namespaces a", "takes no other flags"],
  ["example.org --remove", "is not set"],
])("set dns-zone %s is refused, and changes nothing", async (args, message) => {
  const { code, err, writes } = await setZone(args, secret);
  expect([code > 0, err, writes]).toEqual([true, expect.stringContaining(message), []]);
});
