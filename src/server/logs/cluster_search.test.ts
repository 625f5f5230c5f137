import { expect, test } from "bun:test";
import { recordKey } from "../../apps/model/record/keys.ts";
import { recordName } from "../../apps/model/record/store.ts";
import { FakeNodes } from "../../cluster/rpc/nodes.test_support.ts";
import { realClock } from "../../env/real/clock.ts";
import { TestNode } from "../../health/logs/real/files.test_support.ts";
import { type LogPage, type LogQuery, logSearchParams } from "../../wherry_api/metrics/logs.ts";
import { type ClusterSearchOptions, parseLogQuery, searchCluster } from "./cluster_search.ts";
import { searchLogsOperation } from "./operation.ts";

const startMs = Math.floor(Date.now() / 1000) * 1000 - 60_000;
const numbers = (from: number, to: number) => Array.from({ length: to - from }, (_, at) => String(from + at));
const textsOf = ({ lines }: LogPage) => lines.map(({ text }) => text);

/** Two nodes have the lines 0 to 29, one each second. The first has two thirds of them. */
async function cluster(stack: DisposableStack) {
  const nodes = new FakeNodes(realClock);
  const start = (name: string, node: TestNode) =>
    nodes
      .node(name)
      .handle(searchLogsOperation, async (query) => ({ ...(await node.search(query)), untilUs: Date.now() * 1000 }));
  const first = stack.use(new TestNode());
  const second = stack.use(new TestNode());
  const a = await first.container("a");
  const b = await second.container("b");
  for (const n of numbers(0, 30).map(Number)) (n % 3 ? a : b).write([[(startMs + n * 1000) * 1000, `${n}\n`]]);
  first.archive();
  start("n1", first);
  start("n2", second);
  const objects: Record<string, object[]> = { Node: ["n1", "n2"].map((name) => ({ metadata: { name }, status: {} })) };
  // Safe cast: the search only lists objects.
  const client = { list: async ({ kind }: { kind: string }) => ({ items: objects[kind] ?? [] }) } as unknown;
  const options = { client, nodeRpc: nodes.nodeRpc, clock: realClock } as ClusterSearchOptions;
  const search = (query: Partial<LogQuery> = {}) =>
    searchCluster(
      options,
      parseLogQuery("shop", logSearchParams({ namespace: "shop", ...query })),
      new AbortController().signal,
    );
  return { nodes, objects, options, search, restartSecond: () => start("n2", second) };
}

test.each(["oldest", "newest"] as const)("pages from the %s line merge the nodes by time", async (order) => {
  using stack = new DisposableStack();
  const { search } = await cluster(stack);
  const pages: string[][] = [];
  let cursor: string | undefined;
  do {
    const page: LogPage = await search({ order, limit: 4, cursor });
    pages.push(textsOf(page));
    cursor = page.cursor;
  } while (cursor !== undefined);
  expect((order === "oldest" ? pages : pages.toReversed()).flat()).toEqual(numbers(0, 30));
});

test("a node that does not answer is named, and a follower catches up", async () => {
  using stack = new DisposableStack();
  const { nodes, search, restartSecond } = await cluster(stack);
  nodes.stop("n2");
  const page = await search({ order: "oldest", follows: true });
  expect(page).toMatchObject({ lines: { length: 20 }, gaps: [{ reason: "unreadable", node: "n2" }] });
  restartSecond();
  const next = await search({ order: "oldest", follows: true, cursor: page.followCursor });
  expect(textsOf(next)).toEqual(numbers(0, 30).filter((n) => Number(n) % 3 === 0));
  expect((await search({ sinceMs: startMs - 8 * 86_400_000 })).gaps).toMatchObject([{ reason: "expired" }]);
});

test("a new namespace or app has none of the lines of an earlier one with its name", async () => {
  using stack = new DisposableStack();
  const { objects, search } = await cluster(stack);
  const createdAt = (seconds: number) => ({ creationTimestamp: new Date(startMs + seconds * 1000).toISOString() });
  objects.Namespace = [{ metadata: { name: "shop", ...createdAt(10) } }];
  expect(textsOf(await search())).toEqual(numbers(10, 30));
  const id = { type: "compose", name: "shop", namespace: "shop" } as const;
  const record = { version: 1, id, owner: { type: "user" }, objects: [], services: [], data: [] };
  objects.ConfigMap = [
    { metadata: { name: recordName(id), ...createdAt(25) }, data: { [recordKey]: JSON.stringify(record) } },
  ];
  for (const query of [{}, { app: "shop" }, { regex: "^2[57]$", context: 9 }])
    expect(textsOf(await search(query))).toEqual(numbers(25, 30));
});

test.each(["oldest", "newest"] as const)("a viewer's search shows no sign of runs, from the %s line", async (order) => {
  using stack = new DisposableStack();
  const { nodes, options } = await cluster(stack);
  const node = stack.use(new TestNode());
  for (const name of ["n1", "n2"]) nodes.stop(name);
  nodes.node("n1").handle(searchLogsOperation, (query) => node.search(query));
  const hidden = [
    { pod: "web-5d9c7b6f84-bbbbb", isRun: true },
    ...["web-run-x2x2x2x2x2x2", "web-1", "test-https", "debug"].map((pod) => ({ pod })),
    ...["debugger", "debugger-2"].map((container) => ({ pod: "web-5d9c7b6f84-ccccc", container })),
    { app: "", service: "shell", pod: "shell" },
  ];
  const shown = [
    { pod: "bare", isRun: false },
    ...["web-5d9c7b6f84-x2x2x", "web-tidy-29971234-x2x2x"].map((pod) => ({ pod })),
    { service: "release", pod: "release-x2x2x" },
    { app: "", service: "db", pod: "db-0" },
  ];
  for (const [at, origin] of [...hidden, ...shown, ...hidden].entries()) {
    (await node.container(`c${at}`, origin)).write([[(startMs + at) * 1000, `${origin.pod}\n`]]);
    if (at === hidden.length + 2) node.archive();
  }
  const search = (query: Partial<LogQuery>) =>
    searchCluster(options, { namespace: "shop", order, hidesRuns: true, ...query }, new AbortController().signal);
  const pods = shown.map(({ pod }) => pod);
  expect(textsOf(await search({}))).toEqual(pods);
  const first = await search({ limit: 3 });
  const pages = [first, await search({ limit: 3, cursor: first.cursor })];
  expect((order === "oldest" ? pages : pages.toReversed()).flatMap(textsOf)).toEqual(pods);
  expect(await search({ regex: "bare|debug", limit: 1 })).toMatchObject({ lines: { length: 1 }, cursor: undefined });
});

test.each([
  ["../x", "", "namespace"],
  ["shop", "regex=(", "cannot use the pattern"],
  ["shop", "stream=requests&status=bad", "such as 5xx"],
  ["shop", "status=5xx", "only to stream=requests"],
  ["shop", "limit=9999", "limit"],
])("the namespace %s with %p is rejected", (namespace, params, message) => {
  expect(() => parseLogQuery(namespace, new URLSearchParams(params))).toThrow(message);
});
