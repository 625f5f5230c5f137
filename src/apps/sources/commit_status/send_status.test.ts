import { expect, test } from "bun:test";
import type { ClientInit } from "../../../env/http.ts";
import type { CommitStatusRequest } from "../definition/commit_status.ts";
import { isForbiddenAddress } from "../git/repository_url.ts";
import { sendStatus } from "./send_status.ts";
import { locateApi } from "./status_target.ts";

type Settings = Omit<CommitStatusRequest, "token">;

/** Sends a pending status to a fake client, and returns the requests. */
async function send(sourceUrl: string, settings: Settings, status = 201, body = "remote text") {
  const requests: (ClientInit & { url: string })[] = [];
  const fetch = async (url: string, init?: ClientInit) => {
    requests.push({ ...init, url });
    return new Response(body, { status });
  };
  const target = { ...locateApi(sourceUrl, settings), id: "1", sourceUrl, context: "wherry/shop", token: "t" };
  await sendStatus(
    { fetch },
    target,
    { commit: "abc", state: "pending", description: "", ref: "" },
    new AbortController().signal,
  );
  return requests;
}

test.each<[string, Settings, string]>([
  ["git@github.com:a/b.git", {}, "https://api.github.com/repos/a/b"],
  ["https://git.example/a/b/", { provider: "github" }, "https://git.example/api/v3/repos/a/b"],
  ["https://gitlab.com/a/b/c.git", {}, "https://gitlab.com/api/v4/projects/a%2Fb%2Fc"],
  [
    "https://git.example/lab/a/b",
    { provider: "gitlab", apiUrl: "https://git.example/lab/api/v4/" },
    "https://git.example/lab/api/v4/projects/a%2Fb",
  ],
  ["http://git.example:3000/tea/a/b.git", { provider: "gitea" }, "http://git.example:3000/tea/api/v1/repos/a/b"],
  ["ssh://git@git.example:2222/a/b.git", { provider: "gitea" }, "https://git.example/api/v1/repos/a/b"],
])(
  "a status for %s is sent to the provider's API, with the same address restrictions as a Git fetch",
  async (url, settings, expected) => {
    const [request] = await send(url, settings);
    expect(request).toMatchObject({ url: `${expected}/statuses/abc`, redirect: "manual", isExternal: true });
    expect(request?.isForbiddenAddress).toBe(isForbiddenAddress);
  },
);

test("an unknown provider, a path without an owner, and credentials in the API URL are rejected", () => {
  expect(() => locateApi("https://git.example/a/b", {})).toThrow("provider of git.example");
  expect(() => locateApi("https://github.com/../b", {})).toThrow("OWNER/NAME");
  expect(() => locateApi("https://github.com/a/b", { apiUrl: "https://u:p@git.example" })).toThrow("credentials");
});

test.each([200, 301, 400, 403, 404, 503])(
  "HTTP status %d is an error that omits the response's text",
  async (status) => {
    const error = await send("https://gitlab.com/a/b", {}, status).catch(String);
    expect(error).toContain(`HTTP status ${status}`);
    expect(error).not.toContain("remote text");
  },
);

test("GitLab's error for a commit status that is already in the running state is ignored", async () => {
  const [request] = await send("https://gitlab.com/a/b", {}, 400, "Cannot transition status via :run from :running");
  expect(request?.body).toContain('"state":"running"');
});
