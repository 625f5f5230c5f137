/** Runs the host's git against `git http-backend`, behind an HTTPS server on loopback. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../../../env/real/clock.ts";
import { realPki } from "../../../../env/real/pki/pki.ts";
import { realRandom } from "../../../../env/real/random.ts";
import type { GitCredentials } from "../git.ts";
import { hostGit } from "./host_git.ts";

const environment = { PATH: process.env.PATH };
const git = hostGit({ environment });
const { signal } = new AbortController();
const token = `token-${randomBytes(8).toString("hex")}`;

test("a missing git is reported with the command that installs it", async () => {
  const remote = { url: "https://git.invalid/shop.git", credentials: {} };
  await expect(hostGit({ environment: { PATH: "/nonexistent" } }).resolve(remote, undefined, signal)).rejects.toThrow(
    "apt install git",
  );
});

describe.skipIf(Bun.which("git") === null)("with an HTTPS server (needs git)", () => {
  let directory: string;
  let ca: string;
  let server: ReturnType<typeof Bun.serve>;
  let onHangingRequest = () => {};
  const requestedPaths: string[] = [];

  const runLocalGit = async (...args: string[]) =>
    (await Bun.$`git -c user.name=Ada -c user.email=ada@example.com ${args}`.cwd(directory).text()).trim();
  const remote = (path: string, credentials: GitCredentials = { ca, token }) => ({
    url: `https://localhost:${server.port}/${path}`,
    credentials,
  });

  async function respond(request: Request): Promise<Response> {
    const { pathname, search } = new URL(request.url);
    requestedPaths.push(pathname);
    const plainTextHeaders = { "content-type": "text/plain" };
    if (pathname.startsWith("/moved")) return Response.redirect(`/target/info/refs${search}`, 302);
    if (pathname.startsWith("/private"))
      return new Response("confidential", { status: 500, headers: plainTextHeaders });
    if (pathname.startsWith("/hang")) return new Promise(() => onHangingRequest());
    if (request.headers.get("authorization") !== `Basic ${btoa(`git:${token}`)}`)
      return new Response("confidential", {
        status: 401,
        headers: { ...plainTextHeaders, "www-authenticate": "Basic" },
      });
    const env = {
      ...environment,
      GIT_PROJECT_ROOT: directory,
      GIT_HTTP_EXPORT_ALL: "1",
      GIT_PROTOCOL: request.headers.get("git-protocol") ?? "",
      REQUEST_METHOD: request.method,
      PATH_INFO: pathname,
      QUERY_STRING: search.slice(1),
      CONTENT_TYPE: request.headers.get("content-type") ?? "",
    };
    const backend = Bun.spawn(["git", "http-backend"], { env, stdin: await request.blob(), stderr: "ignore" });
    const output = Buffer.from(await new Response(backend.stdout).arrayBuffer());
    const end = output.indexOf("\r\n\r\n");
    const head = output.toString("latin1", 0, end);
    return new Response(output.subarray(end + 4), {
      status: Number(/Status: (\d+)/.exec(head)?.[1] ?? 200),
      headers: { "content-type": /Content-Type: (.*)/.exec(head)?.[1] ?? "text/plain" },
    });
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), "wherry-host-git-"));
    await runLocalGit("init", "--quiet", "--initial-branch=main");
    await writeFile(join(directory, "run.sh"), "first", { mode: 0o755 });
    await writeFile(join(directory, "noise"), randomBytes(300_000));
    await runLocalGit("add", ".");
    await runLocalGit("commit", "--quiet", "--message", "First \u001b[31mred");
    await runLocalGit("tag", "--annotate", "--message", "Release", "v1");
    await runLocalGit("commit", "--quiet", "--allow-empty", "--message", "Second");
    const pki = realPki(realClock, realRandom);
    const issuer = await pki.createCa("git-ca", 1);
    const serverCertificate = await pki.issue(issuer, {
      commonName: "git",
      dnsNames: ["localhost"],
      usages: ["server"],
      validDays: 1,
    });
    ca = issuer.certificatePem;
    const tls = { cert: serverCertificate.certificatePem, key: serverCertificate.privateKeyPem };
    server = Bun.serve({ hostname: "127.0.0.1", port: 0, tls, fetch: respond });
  }, 30_000);

  afterAll(async () => {
    void server.stop(true);
    await rm(directory, { recursive: true, force: true });
  });

  test("the branches are listed without the refs of pull requests", async () => {
    for (const ref of ["refs/heads/feature/a", "refs/pull/1/head", "refs/pull/2/refs/heads/feature/b"])
      await runLocalGit("update-ref", ref, "main~1");
    expect(await git.branches(remote(".git"), signal)).toEqual([
      { name: "feature/a", commitId: await runLocalGit("rev-parse", "main~1"), isDefault: false },
      { name: "main", commitId: await runLocalGit("rev-parse", "main"), isDefault: true },
    ]);
  });

  test("a tag is fetched with a token and a private CA", async () => {
    expect((await git.resolve(remote(".git"), undefined, signal)).commitId).toBe(
      await runLocalGit("rev-parse", "main"),
    );
    const ref = await git.resolve(remote(".git"), "v1", signal);
    expect(ref).toEqual({ name: "refs/tags/v1", commitId: await runLocalGit("rev-parse", "main~1") });
    await git.fetch(remote(".git"), ref, signal, async ({ commit, entries, readBlobs, streamBlob }) => {
      expect(commit).toMatchObject({ id: ref.commitId, subject: "First [31mred", author: "Ada" });
      const script = entries.get("run.sh");
      expect(script).toMatchObject({ type: "file", size: 5, isExecutable: true });
      const blobs = await readBlobs([...entries.values()]);
      expect(new TextDecoder().decode(blobs.get(script?.id ?? ""))).toBe("first");
      for (const [path, entry] of entries)
        expect(Buffer.concat(await Array.fromAsync(streamBlob(entry)))).toEqual(readFileSync(join(directory, path)));
    });
  }, 30_000);

  test("reports each type of failure without exposing the server's response", async () => {
    const resolveErrorOf = (path: string, credentials?: GitCredentials, ref?: string) =>
      git.resolve(remote(path, credentials), ref, signal).then(String, String);
    const messages = await Promise.all([
      resolveErrorOf(".git", { token }),
      resolveErrorOf(".git", { ca }),
      resolveErrorOf(".git", { ca, token: "wrong" }),
      resolveErrorOf(".git", undefined, "other"),
      resolveErrorOf("missing.git"),
      resolveErrorOf("moved"),
      resolveErrorOf("private"),
    ]);
    const expected = ["not trusted", "denied access", "denied access", 'no branch or tag "other"', "does not serve"];
    expect<unknown>(messages).toEqual(
      [...expected, "redirect", "HTTP status 500"].map((text) => expect.stringContaining(text)),
    );
    expect(messages.join()).not.toContain("confidential");
    expect(requestedPaths).not.toContain("/target/info/refs");
  }, 30_000);

  test("a download above the limit is stopped", async () => {
    const ref = await git.resolve(remote(".git"), "main", signal);
    const fetching = hostGit({ environment, maxDownloadBytes: 50_000 }).fetch(
      remote(".git"),
      ref,
      signal,
      async () => {},
    );
    await expect(fetching).rejects.toThrow("the commit is too large");
  }, 30_000);

  test("a server that never responds times out", async () => {
    const resolving = hostGit({ environment, timeoutMs: 300 }).resolve(remote("hang-first"), undefined, signal);
    await expect(resolving).rejects.toThrow("did not finish responding within 0.3 s");
  });

  test("runs git unprivileged with no token in its arguments, and kills it on abort", async () => {
    const target = remote("hang-second");
    const listGitProcesses = () =>
      readdirSync("/proc").flatMap((pid) => {
        try {
          const [args = "", status = ""] = ["cmdline", "status"].map((file) =>
            readFileSync(`/proc/${pid}/${file}`, "utf8"),
          );
          return args.includes(target.url) ? [{ args, uid: /Uid:\s+(\d+)/.exec(status)?.[1] }] : [];
        } catch {
          return [];
        }
      });
    const abort = new AbortController();
    const result = git.resolve(target, undefined, abort.signal).catch(String);
    while (!requestedPaths.some((path) => path.startsWith("/hang-second")))
      await new Promise<void>((resolve) => {
        onHangingRequest = resolve;
      });
    const running = listGitProcesses();
    abort.abort();
    expect(running.length).toBeGreaterThan(1);
    expect(running.filter(({ args, uid }) => args.includes(token) || uid === "0")).toEqual([]);
    expect(await result).toContain("cancelled");
    expect(listGitProcesses()).toEqual([]);
  }, 30_000);
});
