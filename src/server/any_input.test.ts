/**
 * Fuzzes the parsers of untrusted input with almost valid data. Each parser must return a value or throw its own error
 * class, and must never crash. Some parsers also have their own, stricter property tests, and
 * api/http/any_request.test.ts fuzzes the API as a whole. `bun run fuzz` runs all of these tests for longer.
 */
import { test } from "bun:test";
import * as fc from "fast-check";
import { parse } from "yaml";
import { parseTokenFile, TokenFileError } from "../api/authentication/token_file.ts";
import { parseYaml, YamlError } from "../api/http/codec/yaml_body.ts";
import { parseProxyName } from "../api/http/proxy/target.ts";
import { parseResourcePath } from "../api/http/request_info.ts";
import { parseListCursor } from "../api/registry/verbs/list_cursor.ts";
import { resolveClusterAccess } from "../cli/client/kubeconfig.ts";
import { UsageError } from "../cli/errors.ts";
import { compileGoTemplate } from "../cli/output/go_template.ts";
import { pki } from "../env/real/real.test_support.ts";
import { scheduleProblem } from "../kinds/batch/cron_schedule.ts";
import { parseFieldSelector } from "../kinds/meta/field_selector.ts";
import { SelectorError } from "../kinds/meta/label_selector.ts";
import { parseStatusError } from "../kinds/meta/read_status.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { JsonPathError, jsonPath } from "../lib/jsonpath.ts";
import { DockerEvent, InspectedContainer, observedContainer } from "../node/docker/responses.ts";
import { demultiplex, jsonLines } from "../node/docker/streams.ts";
import { decodeProposal, encodeProposal } from "../store/replication/command.ts";
import { decodeFrame, encodeFrame } from "../store/replication/peer_message.ts";
import { parseJoinToken } from "../wherry_api/cluster/bootstrap_token.ts";
import { readConfig } from "./config/read_config.ts";
import { ConfigError } from "./config/settings.ts";

const sampleObject = {
  metadata: { name: "a", labels: { "b.c/d": "e" } },
  items: [{ n: 1, s: "x" }, { n: 2 }],
  empty: null,
};

async function collect<T>(source: AsyncIterable<T>): Promise<T[]> {
  const items: T[] = [];
  for await (const each of source) items.push(each);
  return items;
}

async function* splitIntoChunks(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  for (let offset = 0; offset < bytes.length; offset += 7) yield bytes.subarray(offset, offset + 7);
}

interface Parser<T> {
  /** Inputs that must parse without an error. */
  readonly valid: readonly T[];
  read(input: T): unknown;
  /** The error classes that the parser may throw. */
  readonly errors: readonly (new (
    ...args: never[]
  ) => Error)[];
}

const kubeconfig = `current-context: a
contexts: [{name: a, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {server: "https://boat:6443"}}]
users: [{name: u, user: {token: t}}]`;
const settings = `node-ip: 192.0.2.7\nhttps-listen-port: 7443\ncluster-cidr: 10.42.0.0/16\ndisable: kubelet,proxy\n`;
const containerInspection = {
  Id: "a",
  Created: "2026-01-01T00:00:00Z",
  Image: "i",
  State: { Status: "running", Pid: 1, ExitCode: 0, StartedAt: "2026-01-01T00:00:00Z", FinishedAt: "" },
  Config: { Image: "x", Tty: false, Labels: { a: "b" } },
  HostConfig: {},
};

const textParsers: Readonly<Record<string, Parser<string>>> = {
  YAML: {
    valid: ["a: &x [1, 'b', {c: d}]\ne: *x\nf: |\n  g\n", "- a\n- <<: {b: 1}\n  c: 0x1f\n"],
    read: parseYaml,
    errors: [YamlError],
  },
  "a kubeconfig": {
    valid: [kubeconfig],
    read: (text) =>
      resolveClusterAccess({
        path: "/k",
        content: ignoringErrors(() => parse(text)),
        overrides: {},
        readText: async () => "",
      }),
    errors: [UsageError],
  },
  "a configuration file": {
    valid: [settings],
    read: (text) =>
      readConfig({
        argv: ["--config", "/c"],
        environment: {},
        readYaml: () => ignoringErrors(() => parse(text)),
        hostName: () => "boat",
        hostAddress: () => "192.0.2.7",
      }),
    errors: [ConfigError],
  },
  "a token file": {
    valid: ['0123456789abcdef,ann,1,"a,b"\n# no\n'],
    read: parseTokenFile,
    errors: [TokenFileError],
  },
  "a join token": { valid: [`w1.${"a".repeat(64)}.abcdef.0123456789abcdef`], read: parseJoinToken, errors: [] },
  "a cron schedule": {
    valid: ["*/5 1-3 * JAN,feb ?", "TZ=Europe/Berlin @daily", "@every 1h30m"],
    read: scheduleProblem,
    errors: [],
  },
  "a field selector": { valid: ["metadata.name=a,b!=c\\,d,e==f"], read: parseFieldSelector, errors: [SelectorError] },
  "a continue token": {
    valid: ["eyJ2IjoibWV0YS5rOHMuaW8vdjEiLCJydiI6NSwic3RhcnQiOiJhIn0"],
    read: (text) => parseListCursor({ continue: text }),
    errors: [StatusError],
  },
  "a path": {
    valid: ["/apis/apps/v1/namespaces/a/deployments/b/scale", "/api/v1/watch/pods", "/api/v1/nodes/a%3A1/proxy/x"],
    read: parseResourcePath,
    errors: [],
  },
  "the target of a proxy subresource": { valid: ["https:web:8443"], read: parseProxyName, errors: [] },
  JSONPath: {
    valid: ['{range .items[?(@.n>1)]}{.s}{"\\t"}{end}', "{..n}{.metadata.labels.b\\.c/d}", "{.items[-1:]['n','s']}"],
    read: (text) => jsonPath(text)(sampleObject),
    errors: [JsonPathError],
  },
  "a Go template": {
    valid: [
      '{{range $i, $x := .items}}{{if gt $x.n 1}}{{$i | printf "%03d"}}{{else}}-{{end}}{{end}}',
      "{{ len .items -}} a",
    ],
    read: (text) => compileGoTemplate(text)(sampleObject),
    errors: [UsageError, Error],
  },
  "a Status": {
    valid: ['{"kind":"Status","message":"no","code":404}'],
    read: (text) => parseStatusError(500, text),
    errors: [],
  },
  "Docker's response to a container inspection": {
    valid: [JSON.stringify(containerInspection)],
    read: (text) => {
      const parsed = InspectedContainer.safeParse(ignoringErrors(() => JSON.parse(text)));
      return parsed.success && observedContainer(parsed.data);
    },
    errors: [],
  },
  "Docker's events": {
    valid: ['{"Type":"container","Action":"die","Actor":{"ID":"a","Attributes":{}},"timeNano":1}\n{}\n'],
    read: async (text) => {
      for (const each of await collect(jsonLines(splitIntoChunks(new TextEncoder().encode(text)))))
        DockerEvent.safeParse(each);
    },
    errors: [SyntaxError],
  },
};

/**
 * Returns the result of `read`, or undefined if it throws. Tests use this to ignore YAML and JSON syntax errors, when
 * they fuzz only the code that receives the decoded value.
 */
function ignoringErrors(read: () => unknown): unknown {
  try {
    return read();
  } catch {
    return undefined;
  }
}

/** A DER-encoded certificate signing request for a node, with a DNS name and an IP address. */
const certificateRequest = Uint8Array.fromBase64(
  "MIIBFDCBvAIBADAyMRUwEwYDVQQKDAxzeXN0ZW06bm9kZXMxGTAXBgNVBAMMEHN5c3RlbTpub2RlOmJvYXQwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAAQwLu31UskHa6P7rdXlIyNrAS4e84Yt+UR9jRkUaYOO85Z91KsxpIx+1qNfUgrV08KDVO+5cKWrSRNcFYvnH7aFoCgwJgYJKoZIhvcNAQkOMRkwFzAVBgNVHREEDjAMggRib2F0hwTAAAIHMAoGCCqGSM49BAMCA0cAMEQCICcTsNu95SrcmekRw01xaT3A4oY9jnISmqE4xpqGe2xsAiBPA0da+FPpql1JzyyiI2JwAs99Jhptjfs2W5Oa/hkGYA==",
);
const member = { id: 1n, name: "a", publicKey: "k", peerAddresses: ["b"], clientUrls: ["c"], role: "voter" } as const;
const put = { type: "put", key: Uint8Array.of(1), value: Uint8Array.of(2) } as const;
const txn = {
  compare: [{ key: put.key, target: "mod", result: "=", operand: 3 }],
  success: [put],
  failure: [],
} as const;

const binaryParsers: Readonly<Record<string, Parser<Uint8Array>>> = {
  "another server's frame": {
    valid: [
      encodeFrame({ kind: "version", version: 1, wantsReply: true }),
      encodeFrame({
        kind: "proposals",
        term: 1,
        session: 2n,
        proposals: [{ number: 1, isMembershipChange: false, data: put.value }],
      }),
      encodeFrame({ kind: "members", index: 4, members: [member] }),
    ],
    read: decodeFrame,
    errors: [RangeError],
  },
  "a Raft log entry": {
    valid: [encodeProposal({ session: 1n, number: 2, command: { type: "txn", request: txn } })],
    read: decodeProposal,
    errors: [RangeError],
  },
  "Docker's multiplexed container output": {
    valid: [Uint8Array.of(1, 0, 0, 0, 0, 0, 0, 2, 65, 66, 2, 0, 0, 0, 0, 0, 0, 0)],
    read: (bytes) => collect(demultiplex(splitIntoChunks(bytes))),
    errors: [],
  },
  "a certificate request": {
    valid: [certificateRequest],
    // Ignore all errors, because the API catches any error from this parser and reports the request as unreadable.
    read: (bytes) =>
      pki
        .readRequest(`-----BEGIN CERTIFICATE REQUEST-----\n${bytes.toBase64()}\n-----END CERTIFICATE REQUEST-----`)
        .catch(() => undefined),
    errors: [],
  },
};

const edits = fc.array(
  fc.record({
    at: fc.nat(400),
    deleted: fc.nat(3),
    added: fc.uint8Array({ maxLength: 4 }),
    characterIndex: fc.nat(200),
  }),
  { maxLength: 6 },
);
const characters = " \n\"'{}[](),.:;|&*!%@#\\/-+=<>?$0123456789abcefinstx".split("");

function editedText(text: string, changes: readonly { at: number; deleted: number; characterIndex: number }[]): string {
  let edited = text;
  for (const { at, deleted, characterIndex } of changes) {
    const offset = at % (edited.length + 1);
    edited = edited.slice(0, offset) + (characters[characterIndex] ?? "") + edited.slice(offset + deleted);
  }
  return edited;
}

function editedBytes(
  bytes: Uint8Array,
  changes: readonly { at: number; deleted: number; added: Uint8Array }[],
): Uint8Array {
  let edited = bytes;
  for (const { at, deleted, added } of changes) {
    const offset = at % (edited.length + 1);
    edited = Uint8Array.from([...edited.subarray(0, offset), ...added, ...edited.subarray(offset + deleted)]);
  }
  return edited;
}

async function fuzzParser<T>(
  { valid, read, errors }: Parser<T>,
  mutationsOf: (input: T) => fc.Arbitrary<T>,
  empty: T,
): Promise<void> {
  for (const input of valid) await read(input);
  const inputs = fc.constantFrom(...valid, empty).chain(mutationsOf);
  await fc.assert(
    fc.asyncProperty(inputs, async (input) => {
      try {
        await read(input);
      } catch (error: unknown) {
        if (!errors.some((known) => error?.constructor === known)) throw error;
      }
    }),
    { numRuns: 200 },
  );
}

test.each(Object.entries(textParsers))("%s is parsed, or rejected with the parser's own error", (_name, parser) =>
  fuzzParser(
    parser,
    (text) =>
      fc.oneof(
        edits.map((changes) => editedText(text, changes)),
        fc.string({ unit: "binary" }),
      ),
    "",
  ),
);

test.each(Object.entries(binaryParsers))("%s is parsed, or rejected with the parser's own error", (_name, parser) =>
  fuzzParser(parser, (bytes) => edits.map((changes) => editedBytes(bytes, changes)), new Uint8Array(0)),
);
