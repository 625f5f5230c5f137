import { expect, test } from "bun:test";
import { parse } from "yaml";
import { fieldOf } from "../../../lib/record.ts";
import { wherry } from "../../cluster.test_support.ts";

const mail = { mail: "ops@example.com", from: "wherry@example.com", server: "smtp://mail.example.com:587" };
const ntfy = { ntfy: "https://ntfy.example/private", token: "tk_1" };
const saved = `# Ask before you change this.\nquiet: 22:00-07:00\nto: ${JSON.stringify([ntfy, mail])}\n`;
const files = {
  "/home/me/windows.yaml": "\uFEFF# Ours\r\nto:\r\n  - ntfy: https://ntfy.example/new\r\n",
  "/home/me/wrong.yaml": "too: []\n",
};

async function setAlerts(args: string, stored?: string, problem?: string) {
  let written = "";
  let asked = "";
  const result = await wherry(["alerts", "set", ...args.split(" ").filter(Boolean)], {
    files,
    respond: ({ method, path, body }) => {
      if (path.includes("/configmaps/"))
        return {
          data: { "trial.json": JSON.stringify({ asked, results: [{ to: "ntfy at ntfy.example", problem }] }) },
        };
      if (method === "GET")
        return stored === undefined ? undefined : { metadata: {}, data: { "alerts.yaml": btoa(stored) } };
      const text = fieldOf(fieldOf(body, "data"), "alerts.yaml");
      if (text === undefined) asked = Object.values(fieldOf(fieldOf(body, "metadata"), "annotations") ?? {}).join();
      else written = Buffer.from(String(text), "base64").toString();
      return {};
    },
  });
  expect(result.out + result.err).not.toContain("private");
  return { ...result, written };
}

const quiet = "22:00-07:00";
test.each([
  [
    "--ntfy https://ntfy.example/a --heartbeat https://up.example/b --name shop",
    undefined,
    { name: "shop", to: [{ ntfy: "https://ntfy.example/a" }], heartbeat: { url: "https://up.example/b" } },
  ],
  ["--ntfy https://ntfy.example/a", saved, { quiet, to: [mail, { ntfy: "https://ntfy.example/a" }] }],
  [`--ntfy ${ntfy.ntfy} --ntfy ${ntfy.ntfy}`, saved, { quiet, to: [mail, ntfy] }],
  [
    "--webhook https://hooks.slack.com/x --webhook https://own.example/x",
    saved,
    {
      quiet,
      to: [ntfy, mail, { webhook: "https://hooks.slack.com/x", format: "slack" }, { webhook: "https://own.example/x" }],
    },
  ],
  [
    "--heartbeat https://up.example/b",
    "alive: { url: https://up.example/a, every: 1m }",
    { alive: { url: "https://up.example/b", every: "1m" } },
  ],
  ["-f windows.yaml", "broken: [", { to: [{ ntfy: "https://ntfy.example/new" }] }],
])("alerts set %s saves the settings and tests them", async (args, stored, expected) => {
  const { code, out, written } = await setAlerts(args, stored);
  expect(parse(written)).toEqual(expected);
  expect([code, out]).toEqual([0, expect.stringContaining("Sent: ntfy")]);
});

test("a receiver that rejects the test message fails the command, and comments are kept", async () => {
  const { code, out, written } = await setAlerts("--name shop", saved, "HTTP 403");
  expect([code, out]).toEqual([1, expect.stringContaining("NOT sent: ntfy at ntfy.example: HTTP 403")]);
  expect(written).toContain("# Ask before you change this.");
  expect(parse(written).name).toBe("shop");
});

test.each(["--ntfy https://ntfy.example/typo", "-f windows.yaml"])(
  "alerts set %s keeps the earlier settings if the test of its address fails",
  async (args) => {
    const { code, err, written } = await setAlerts(args, saved, "HTTP 404");
    expect([code, written]).toEqual([1, saved]);
    expect(err).toContain("the earlier settings are back");
  },
);

test.each([undefined, "broken: ["])("an address that fails its test replaces the settings %p", async (stored) => {
  const { code, written } = await setAlerts("-f windows.yaml", stored, "HTTP 404");
  expect([code, written]).toEqual([1, expect.stringContaining("ntfy.example/new")]);
});

test.each([
  ["", undefined, "specify where alerts go"],
  ["--name shop", undefined, "no receiver and no heartbeat"],
  ["--ntfy private", undefined, /--ntfy: .*must be a URL/],
  ["--ntfy https://private.example", undefined, /--ntfy: .*must end with the topic/],
  ["--heartbeat ftp://up.example/private", saved, /--heartbeat: .*must be a URL/],
  ["-f wrong.yaml", saved, /wrong.yaml: .*unknown key too/],
  ["--name shop", "broken: [", "replace them with --file"],
])("alerts set %s is refused, and saves nothing", async (args, stored, message) => {
  const { code, err, written } = await setAlerts(args, stored);
  expect([code, written]).toEqual([2, ""]);
  expect(err).toMatch(message);
});
