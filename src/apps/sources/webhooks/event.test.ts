import { expect, test } from "bun:test";
import { readEvent, reasonToIgnore } from "./event.ts";

const eventOf = (headers: object) =>
  readEvent(new Headers({ "content-type": "application/json; charset=utf-8", ...headers }));
const githubHeaders = { "x-github-event": "push" };
const repositoryInfo = { default_branch: "main" };

test.each<[string, object, object, string, string]>([
  ["the default branch", githubHeaders, { ref: "refs/heads/main", repository: repositoryInfo }, "", "poll"],
  ["another branch", githubHeaders, { ref: "refs/heads/x/main", repository: repositoryInfo }, "", "another branch"],
  [
    "another GitLab branch",
    { "x-gitlab-event": "Push Hook" },
    { ref: "refs/heads/x", project: repositoryInfo, repository: {} },
    "",
    "another branch",
  ],
  ["the source's tag", { "x-gitlab-event": "Tag Push Hook" }, { ref: "refs/tags/live" }, "live", "poll"],
  ["a full ref", githubHeaders, { ref: "refs/tags/live" }, "refs/tags/live", "poll"],
  ["a deletion", githubHeaders, { ref: "refs/heads/main", after: "0".repeat(64) }, "main", "deletes"],
  ["an unknown payload", githubHeaders, {}, "main", "poll"],
  ["a ping", { "x-github-event": "ping" }, {}, "", "works"],
  ["a non-push event", { "x-gitea-event": "delete" }, {}, "", "not a push"],
])("decides whether a webhook for %s triggers a poll", (_, headers, payload, ref, expected) => {
  expect(reasonToIgnore(eventOf(headers), JSON.stringify({ after: "a", ...payload }), ref) ?? "poll").toContain(
    expected,
  );
});

test("a form-encoded body is accepted only from GitHub", () => {
  const form = { ...githubHeaders, "content-type": "application/x-www-form-urlencoded" };
  const body = String(new URLSearchParams({ payload: '{"ref": "refs/heads/x", "after": "a"}' }));
  expect(reasonToIgnore(eventOf(form), body, "main")).toContain("another branch");
  expect(() => eventOf({ ...form, "x-gitea-event": "push" })).toThrow("application/json");
  expect(() => eventOf({})).toThrow("no event header");
});
