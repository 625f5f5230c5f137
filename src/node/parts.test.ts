import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { BackOff } from "./container/back_off.ts";
import { RuntimeError } from "./container/runtime.ts";
import { dockerError, pullError } from "./docker/errors.ts";
import { buildPauseBinary } from "./docker/pause_image.ts";
import { demultiplex, jsonLines } from "./docker/streams.ts";
import { credentialsFor } from "./images/pull_secrets.ts";
import { imageNameProblem } from "./images/reference.ts";

async function* inChunks(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

describe("Docker's streams", () => {
  test("are demultiplexed correctly for any chunk size", async () => {
    const message = fc.record({
      stream: fc.constantFrom(1, 2),
      payload: fc.uint8Array({ minLength: 0, maxLength: 40 }),
    });
    await fc.assert(
      fc.asyncProperty(fc.array(message, { maxLength: 8 }), fc.integer({ min: 1, max: 50 }), async (messages, size) => {
        const framed = messages.flatMap(({ stream, payload }) => [
          stream,
          0,
          0,
          0,
          0,
          0,
          0,
          payload.length,
          ...payload,
        ]);
        const got: Record<string, number[]> = { stdout: [], stderr: [] };
        for await (const { stream, bytes } of demultiplex(inChunks(Uint8Array.from(framed), size)))
          got[stream]?.push(...bytes);
        const want = (stream: number) =>
          messages.filter((one) => one.stream === stream).flatMap(({ payload }) => [...payload]);
        expect(got).toEqual({ stdout: want(1), stderr: want(2) });
      }),
    );
  });

  test("are parsed as JSON lines even if a chunk ends inside a character", async () => {
    const bytes = new TextEncoder().encode('{"a":"ä"}\n\n{"b":2}\n{"c":3}');
    const values: unknown[] = [];
    for await (const value of jsonLines(inChunks(bytes, 1))) values.push(value);
    expect(values).toEqual([{ a: "ä" }, { b: 2 }, { c: 3 }]);
  });
});

describe("a Docker error", () => {
  const httpError = (statusCode: number | undefined, message: string) =>
    Object.assign(new Error(message), statusCode === undefined ? {} : { statusCode });
  const codeOf = (error: unknown) => (error instanceof RuntimeError ? error.code : "");

  test("names only the cause of a failed start", () => {
    const cause = 'exec: "serve": executable file not found in $PATH';
    const layers =
      "failed to create task for container: failed to create shim task: OCI runtime create failed: runc create failed: unable to start container process";
    for (const message of [`${layers}: ${cause}: unknown`, `${layers}: error during container init: ${cause}`, cause])
      expect(dockerError("start it", httpError(400, message), "start").message).toBe(`Cannot start it: ${cause}`);
  });

  test("is mapped to a RuntimeError code", () => {
    expect(codeOf(dockerError("x", httpError(undefined, "connect ENOENT /var/run/docker.sock")))).toBe("Unavailable");
    expect(codeOf(dockerError("x", httpError(404, "(HTTP code 404) no such container - No such container: a ")))).toBe(
      "NotFound",
    );
    expect(codeOf(dockerError("x", httpError(404, "(HTTP code 404) unexpected - No such image: a:latest ")))).toBe(
      "ImageNotFound",
    );
    expect(codeOf(dockerError("x", httpError(400, "OCI runtime create failed"), "start"))).toBe("StartFailed");
    expect(dockerError("start it", httpError(500, "(HTTP code 500) server error - no space left ")).message).toBe(
      "Cannot start it: no space left",
    );
  });

  test("is ImageNotFound if a pull finds no image, and RegistryUnavailable if the registry is unreachable", () => {
    const unreachableMessages = [
      'Get "https://registry.invalid/v2/": dial tcp: lookup registry.invalid: no such host',
      'Get "https://registry-1.docker.io/v2/": net/http: TLS handshake timeout',
      'Get "https://r/v2/": context deadline exceeded (Client.Timeout exceeded while awaiting headers)',
    ];
    for (const text of unreachableMessages) expect(pullError("a", text).code).toBe("RegistryUnavailable");
    const notFoundMessages = [
      "manifest for nginx:nope not found: manifest unknown: manifest unknown",
      "pull access denied for absent, repository does not exist or may require 'docker login'",
    ];
    for (const text of notFoundMessages) expect(pullError("a", text).code).toBe("ImageNotFound");
  });
});

describe("an image reference", () => {
  test("is valid only if it matches the reference grammar", () => {
    const digest = `sha256:${"a".repeat(64)}`;
    for (const name of [
      "nginx",
      "nginx:1.27",
      "a/b_c/d--e",
      "localhost:5000/x",
      `r.example.com/x:1@${digest}`,
      `x@${digest}`,
    ])
      expect([name, imageNameProblem(name)]).toEqual([name, undefined]);
    for (const name of ["", "a b", "nginx:", ":1", "a//b", "x@sha256:12", "-a", "nginx:latest:1"])
      expect([name, imageNameProblem(name)]).toEqual([
        name,
        `couldn't parse image name "${name}": invalid reference format`,
      ]);
    expect(imageNameProblem("Nginx")).toEndWith("repository name must be lowercase");
  });
});

describe("registry credentials", () => {
  const secret = (content: unknown, key = ".dockerconfigjson") => ({
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "s", uid: "u", resourceVersion: "1", creationTimestamp: "2026-01-01T00:00:00Z" },
    data: { [key]: Buffer.from(typeof content === "string" ? content : JSON.stringify(content)).toString("base64") },
  });
  const dockerHubSecret = secret({
    auths: { "https://index.docker.io/v1/": { auth: Buffer.from("me:a:b").toString("base64") } },
  });
  const privateRegistrySecret = secret(
    { "registry.example.com:5000": { username: "you", password: "c" } },
    ".dockercfg",
  );

  test("are selected by the image's host", () => {
    const secrets = [secret("no JSON"), dockerHubSecret, privateRegistrySecret];
    expect(credentialsFor("nginx", secrets)).toMatchObject([{ username: "me", password: "a:b" }]);
    expect(credentialsFor("docker.io/library/nginx:1", secrets)).toMatchObject([{ username: "me" }]);
    expect(credentialsFor("registry.example.com:5000/a/b:1", secrets)).toMatchObject([
      { username: "you", password: "c" },
    ]);
    expect(credentialsFor("registry.example.com/a", secrets)).toEqual([]);
    expect(credentialsFor("nginx", [])).toEqual([]);
  });

  test("can match a path or a wildcard host, and the most specific are tried first", () => {
    const login = (username: string) => ({ username, password: "p" });
    const secrets = [
      secret({
        auths: {
          "https://eu.example.com": login("host"),
          "eu.example.com/team": login("team"),
          "eu.example.com/team/web": login("image"),
          "*.example.com": login("any"),
          "eu.example.com:5000": login("port"),
        },
      }),
      secret({ auths: { "eu.example.com/team": login("other") } }),
    ];
    const users = (image: string) => credentialsFor(image, secrets).map(({ username }) => username);
    expect(users("eu.example.com/team/web:1")).toEqual(["image", "team", "other", "host", "any"]);
    expect(users("eu.example.com/elsewhere/web@sha256:12")).toEqual(["host", "any"]);
    expect(users("us.example.com/team/web")).toEqual(["any"]);
    expect(users("a.us.example.com/team/web")).toEqual([]);
    expect(users("eu.example.com:5000/web")).toEqual(["port"]);
  });
});

describe("the back-off", () => {
  test("doubles from ten seconds to five minutes, and resets after ten minutes without a failure", () => {
    const backOff = new BackOff();
    let nowMs = 0;
    const delays: number[] = [];
    for (let n = 0; n < 8; n++) {
      const waitMs = backOff.remainingDelayMs("a", nowMs, nowMs);
      delays.push(waitMs / 1000);
      const failedMs = nowMs;
      nowMs += waitMs;
      backOff.recordRetry("a", failedMs, nowMs);
      nowMs += 1000;
    }
    expect(delays).toEqual([0, 10, 20, 40, 80, 160, 300, 300]);
    expect(backOff.remainingDelayMs("a", nowMs + 601_000, nowMs + 601_000)).toBe(0);
    expect(backOff.remainingDelayMs("b", 0, 0)).toBe(0);
  });
});

describe("the pause binary", () => {
  test("is a small static ELF file, built only for amd64 and arm64", () => {
    for (const [architecture, elfMachine] of [
      ["amd64", 62],
      ["arm64", 183],
    ] as const) {
      const program = buildPauseBinary(architecture);
      expect(program.length).toBeLessThan(250);
      expect([...program.subarray(0, 4)]).toEqual([0x7f, 0x45, 0x4c, 0x46]);
      expect(new DataView(program.buffer).getUint16(18, true)).toBe(elfMachine);
    }
    expect(() => buildPauseBinary("mips")).toThrow("mips");
  });
});
