import { expect, test } from "bun:test";
import { parseAlertSettings, targetDisplayName } from "./settings.ts";

const read = (text: string) => parseAlertSettings({ "alerts.yaml": btoa(text) });

test("a typical alerts.yaml is parsed", () => {
  const {
    to,
    heartbeat,
    for: forMs,
    quiet,
  } = read(`
name: harbour
to:
  - ntfy: https://ntfy.sh/harbour-7f3a
    token: tk_secret
  - webhook: https://hooks.example.com/services/T0/secret
    format: slack
  - mail: ops@example.com
    from: wherry@example.com
    server: smtp://mail.example.com:587
    user: wherry
    password: secret
heartbeat: {url: https://hc-ping.com/secret, every: 10m}
quiet: 22:00-07:00
`);
  expect(to.map(targetDisplayName)).toEqual([
    "ntfy at ntfy.sh",
    "webhook at hooks.example.com",
    "mail to ops@example.com",
  ]);
  expect([heartbeat?.every, forMs, quiet]).toEqual([600_000, 180_000, "22:00-07:00"]);
  expect(read("").to).toEqual([]);
});

const invalidFiles: readonly (readonly [text: string, expectedError: string])[] = [
  ["to:\n  - ntfy: https://secret.example\n", "to[0].ntfy: must end with the topic, as in https://ntfy.sh/TOPIC"],
  ["to:\n  - {mail: secret, from: a@example.com, server: smtp://mail}", "to[0].mail[0]: must be an email address"],
  ["to:\n  - {mail: a@example.com, from: a@example.com, server: secret}", "to[0].server: must be smtp://HOST:587"],
  ["to:\n  - {webhok: https://example.com/secret}", "to[0]: must have one of the keys ntfy, webhook or mail"],
  ["to:\n  - {webhook: https://example.com/secret, pasword: secret}", "to[0]: unknown key pasword"],
  ["for: secret", "for: must be a duration"],
  ["wait: secret", "wait: must be a duration"],
  ["repeat: secret", "repeat: must be a duration such as 5m, 24h or 7d"],
  ["name: x\nto: [secret", "alerts.yaml is not valid YAML (line 2)"],
];

test("an error names the invalid key, but not its value", () => {
  for (const [text, message] of invalidFiles) {
    expect(() => read(text)).toThrow(message);
    expect(() => read(text)).not.toThrow("secret");
  }
  expect(() => parseAlertSettings({})).toThrow("the Secret has no key alerts.yaml");
});

test("CRLF and CR line endings are accepted", () => {
  for (const lineEnding of ["\r\n", "\r"]) {
    const text = ["name: harbour # ours", "to:", "  - ntfy: https://ntfy.example/topic"].join(lineEnding);
    expect(parseAlertSettings({ "alerts.yaml": btoa(text) }).to).toHaveLength(1);
  }
});

const renamedKeys = [
  ["minSeverity", "least", "low", "high"],
  ["for", "wait", "10s", "1h"],
  ["minInterval", "pause", "10s", "1h"],
  ["heartbeat", "alive", "{url: https://a.example/secret}", "{url: https://b.example/secret}"],
] as const;

for (const [key, oldKey, value, otherValue] of renamedKeys)
  test(`${oldKey} is an alias of ${key}, and setting them to different values is an error`, () => {
    const expected = read(`${key}: ${value}`);
    expect(expected[key]).not.toEqual(read("")[key]);
    expect(read(`${oldKey}: ${value}`)).toEqual(expected);
    expect(read(`${key}: ${value}\n${oldKey}: ${value}`)).toEqual(expected);
    expect(() => read(`${key}: ${value}\n${oldKey}: ${otherValue}`)).toThrow(
      new RegExp(`^${key}: conflicts with "${oldKey}", the earlier name of this key; remove "${oldKey}"$`),
    );
  });

test("`form` is accepted as an alias of a webhook's `format`, unless their values differ", () => {
  const targetWith = (keys: string) => read(`to: [{webhook: https://example.com, ${keys}}]`).to[0];
  expect(targetWith("")).toMatchObject({ format: "json" });
  for (const keys of ["format: teams", "form: teams", "format: teams, form: teams"])
    expect(targetWith(keys)).toEqual({ webhook: "https://example.com", format: "teams", headers: {} });
  expect(() => targetWith("format: teams, form: slack")).toThrow('to[0].format: conflicts with "form"');
});

test("setting both a key and its alias is allowed if the durations are equal, as with 1m and 60s", () => {
  expect(read("for: 1m\nwait: 60s").for).toBe(60_000);
});
