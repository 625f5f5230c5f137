import { expect, test } from "bun:test";
import { withHiddenQuotes } from "./hidden_messages.ts";
import { withHiddenResponse } from "./hidden_values.ts";

const shown = (object: object) => withHiddenResponse({ code: 200, object, warnings: [] }).object;

test.each([
  ["Unhealthy", 'Readiness probe failed: command timed out: "redis-cli -a s3cret ping" timed out after 1s'],
  ["Unhealthy", "Liveness probe failed: curl: (6) Could not resolve\nhttp://ada:s3cret@db"],
  ["Unhealthy", 'Startup probe failed: Cannot run ["check","s3cret"] in the container 1f: it is paused'],
  ["Unhealthy", 'Readiness probe failed: Get "http://10.42.0.5:80/up?key=s3cret": dial tcp 10.42.0.5:80: i/o timeout'],
  ["Unhealthy", 'Readiness probe failed: Get "http://10.42.0.5/?key=s3cret": stopped after 10 redirects'],
  ["ProbeWarning", "Probe terminated redirects, Response body: /login?next=/up?key=s3cret"],
  ["FailedPostStartHook", "PostStartHook failed: s3cret: not found"],
  ["FailedPreStopHook", 'PreStopHook failed: command timed out: "bye s3cret" timed out after 30s'],
  ["ContainerCannotRun", 'unable to start container process: exec: "serve s3cret": stat serve s3cret: no such file'],
  ["Failed", "Error: invalid environment variable: =s3cret"],
  ["NotServed", 'this Ingress returns 503 because access control cannot be enforced: auth-url ("s3cret" is no URL)'],
])("a viewer reads no value in %s: %s", (reason, message) => {
  const status = { containerStatuses: [{ lastState: { terminated: { reason, message } } }] };
  for (const object of [{ reason, message }, { items: [{ reason, note: message }] }, { status }])
    expect(JSON.stringify(shown(object))).not.toContain("s3cret");
});

test.each([
  "Readiness probe failed: HTTP probe failed with statuscode: 500",
  "Startup probe failed: dial tcp 10.42.0.5:80: connect: connection refused",
  'Liveness probe failed: Get "http://10.42.0.5:80/up": dial tcp 10.42.0.5:80: connect: connection refused',
  'Failed to pull image "shop:2": not found',
])("a viewer still reads: %s", (message) => {
  expect(shown({ reason: "Unhealthy", message })).toEqual({ reason: "Unhealthy", message });
});

test("a release and an incident that repeat such a message hide it too", () => {
  const failure = 'web cannot start: exec: "serve s3cret": executable file not found in $PATH';
  const metadata = { labels: { "wherry.io/deployment-record": "compose" } };
  const data = { "releases.json": JSON.stringify([{ number: 2, failure }]), "update.log": `${failure}\ndone` };
  expect(shown({ metadata, data })).toEqual({
    metadata,
    data: {
      "releases.json": '[{"number":2,"failure":"web cannot start: exec: (hidden)"}]',
      "update.log": "web cannot start: exec: (hidden)\ndone",
    },
  });
  expect(withHiddenQuotes({ items: [{ text: failure }] }).items).toEqual([
    { text: "web cannot start: exec: (hidden)" },
  ]);
});
