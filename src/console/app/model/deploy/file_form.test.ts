import { expect, test } from "bun:test";
import type { Preview } from "../../../../apps/check/preview.ts";
import { AppSettings } from "../../../../apps/model/settings/schema.ts";
import {
  emptyFileForm,
  formOf,
  positionOf,
  rebaseForm,
  requestOf,
  revertsChanges,
  toRequestFile,
  withDotEnvEdits,
  withFiles,
} from "./file_form.ts";

test("an uploaded file keeps its exact bytes, and replaces an existing file with the same name", () => {
  const script = toRequestFile("a.sh", Buffer.from("#!/bin/sh\r\n"));
  expect(script).toEqual({ path: "a.sh", text: "#!/bin/sh\r\n", isExecutable: true });
  expect(toRequestFile("a.png", Uint8Array.of(0xff, 1)).base64).toBe("/wE=");
  const compose = toRequestFile("compose.yaml", Buffer.from("\uFEFFservices:"));
  // The entry with the empty path is text that the user pasted. Because it contains "services:", it is treated as
  // compose.yaml, so the uploaded compose.yaml replaces it.
  expect(withFiles([{ path: "", text: "services:" }, script], [compose])).toEqual([compose, script]);
  expect(compose.text).toStartWith("\uFEFF");
});

test("a request derives the pasted file's name from its contents and omits empty or unused variables", () => {
  expect(requestOf(emptyFileForm)).toBeUndefined();
  const form = { ...emptyFileForm, files: [{ path: "", text: "kind: Pod" }], variables: { A: "1", B: "", C: "3" } };
  const request = requestOf(
    form,
    ["A", "B"].map((name) => ({ name, isNeeded: true, isInEnvFile: false })),
  );
  expect([request?.paths, request?.variables]).toEqual([["manifest.yaml"], { A: "1" }]);
});

test("finds the line that an error message refers to in a CRLF file", () => {
  const files = [
    { path: ".env", text: "" },
    { path: "", text: "services:\r\n  web: 1\r\n" },
  ];
  expect(positionOf(files, "compose.yaml, line 2: ...")).toEqual({ index: 1, line: 2, from: 10, to: 18 });
  expect(positionOf(files, "compose.yaml has no services")).toBeUndefined();
});

test("editing saved files preserves concurrent changes from another deploy", () => {
  const formWith = (compose: string, config: string, variables: Record<string, string>) => ({
    ...emptyFileForm,
    files: [
      { path: "compose.yaml", text: compose },
      { path: "app.conf", text: config },
    ],
    variables,
  });
  const base = formWith("1", "1", { A: "1", B: "1" });
  const latest = formWith("2", "1", { A: "1", B: "2", C: "2" });
  expect(rebaseForm(formWith("1", "3", { A: "3", B: "1" }), base, latest)).toEqual(
    formWith("2", "3", { A: "3", B: "2", C: "2" }),
  );
  expect(() => rebaseForm(formWith("3", "1", {}), base, latest)).toThrow("changed compose.yaml while you were editing");
});

test("a saved variable is kept even if no Compose service uses it any more", () => {
  const saved = { DB_PASSWORD: "only copy" };
  const form = { ...emptyFileForm, files: [{ path: "", text: "services:" }], variables: { ...saved, TYPO: "1" } };
  expect(requestOf(form, [], saved)?.variables).toEqual(saved);
});

test("pasted text with a FROM line is treated as a Dockerfile, unless that line is embedded in YAML", () => {
  const nameOf = (text: string) => requestOf({ ...emptyFileForm, files: [{ path: "", text }] })?.paths;
  expect(nameOf("\uFEFFFROM busybox\r\nEXPOSE 80")).toEqual(["Dockerfile"]);
  expect(nameOf("# The shop\nARG V=1\nfrom busybox:$V")).toEqual(["Dockerfile"]);
  expect(nameOf("kind: ConfigMap\ndata:\n  file: |\n    FROM busybox")).toEqual(["manifest.yaml"]);
});

test("editing an app keeps its databases and commands", () => {
  const settings: AppSettings = {
    databases: { postgres: "16", redis: "" },
    releaseCommand: "./migrate &&\n./seed",
    schedules: { tidy: "TZ=Europe/Berlin 0 3 * * * A=b ./tidy -" },
  };
  expect(requestOf(formOf({ files: [{ path: "Dockerfile", text: "FROM a" }], ...settings }))).toMatchObject(settings);
});

test.each<AppSettings>([
  {},
  { host: "a.test" },
  { host: "a.test", tls: "auto" },
  { host: "web:80=a.test", tls: "internal", domains: { "b.test": "api:81" } },
  { host: "a.test", redirects: { "www.a.test": "a.test" }, httpsRedirect: "off", probe: "/up", port: 80 },
])("an unedited form yields the saved settings %j", (settings) => {
  const request = requestOf(formOf({ files: [{ path: "compose.yaml", text: "services:" }], ...settings }));
  expect(AppSettings.parse(request)).toEqual({ variables: {}, profiles: [], ...settings });
});

test.each([
  ["wherry-settings-shop", false],
  ["shop-env", true],
])("a change to the Secret %s reverts what runs: %p", (name, reverts) => {
  const change = { action: "change", object: { kind: "Secret", name }, fields: [{ path: "data.A" }] };
  // Safe cast: only these fields are read.
  expect(revertsChanges({ changes: [change] } as unknown as Preview)).toBe(reverts);
});

test.each([
  ["spec.replicas", "0", false],
  ["spec.suspend", "true", false],
  ["spec.replicas", "3", true],
  ["spec.template.spec.containers[web].image", "a", true],
])("starting a stopped app whose %s is %s reverts what runs: %p", (path, before, reverts) => {
  const fields = [
    { path: "metadata.annotations.compose.wherry.io/stopped", before: "1" },
    { path, before },
  ];
  const change = { action: "change", object: { kind: "Deployment", name: "web" }, fields };
  // Safe cast: only these fields are read.
  expect(revertsChanges({ changes: [change] } as unknown as Preview)).toBe(reverts);
});

test("a variable that was saved empty stays, and one whose field is cleared is unset", () => {
  const form = formOf({ files: [{ path: "Dockerfile", text: "FROM x" }], variables: { EMPTY: "", CLEARED: "1" } });
  expect(requestOf({ ...form, variables: { EMPTY: "", CLEARED: "" } })?.variables).toEqual({ EMPTY: "" });
});

test("an edit of .env replaces a saved variable, unless that was edited too", () => {
  const formWith = (text: string, both: string) =>
    formOf({ files: [{ path: "shop/.env", text }], variables: { A: "saved", AB: "saved", BOTH: both, GONE: "saved" } });
  const base = formWith("A=1\nAB=1\nBOTH=1\nGONE=1", "saved");
  const form = formWith("export A=2\nAB=1\nBOTH=2", "typed");
  expect(withDotEnvEdits(form, base).variables).toEqual({ AB: "saved", BOTH: "typed", GONE: "saved" });
});
