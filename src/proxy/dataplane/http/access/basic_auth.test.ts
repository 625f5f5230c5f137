import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { realClock } from "../../../../env/real/clock.ts";
import { AccessBench, annotated, basic } from "./access.test_support.ts";
import { FairQueue } from "./fair_queue.ts";
import { matchesHash, matchesPortableBcrypt } from "./htpasswd.ts";

/** Of "sécret", by libxcrypt and OpenSSL. */
const hashes = {
  md5: "$1$abcdefgh$swSER/RpIw0Maha87liD.0",
  sha256: "$5$saltstring$UsNhHgQLKw1YY7xeW/j0FN72KqFROo.jEVq8u.m19H9",
  sha256Rounds: "$5$rounds=1200$0123456789abcdef$4AzL7Apy7OhhcWIeF0DRFE/s5R9f8cZhTxU29LpmwVC",
  sha512: "$6$saltstring$9hifoMjXyzkJt5.yFnznHBSJ4WODvx4KXKmpnJj5YcEIKstabDGkj4/dE6Imo00boXlglXoKVLoPV/bMmMPum.",
  sha512Rounds:
    "$6$rounds=1000$x$Mem.Uh7K042WrKo/ijFpULz6sZyfOWQgO4b1ibXQTYgWbkA1bj81hNT16NNF5rYVWtmLbf3l1mohmbFa9CQpm/",
  des: "zQ2g90aAvPBMg",
  bcrypt2a: "$2a$04$8NqZO/qlRPKjWA/MqfTq0ed1imCAjqrCHnQeQccQJXUJu27kMWh4i",
  bcrypt2b: "$2b$04$8NqZO/qlRPKjWA/MqfTq0ed1imCAjqrCHnQeQccQJXUJu27kMWh4i",
  bcrypt2y: "$2y$04$8NqZO/qlRPKjWA/MqfTq0ed1imCAjqrCHnQeQccQJXUJu27kMWh4i",
  apr1: "$apr1$abcdefgh$Op2c1t7diw85a4MmRcc4y/",
  sha1: "{SHA}4NPDM/3N1xhO4z/lGdXdb9NzViA=",
  saltedSha1: "{SSHA}w/w6jRP13KuaiiFWmP7Qg2HGAAxzYWx0",
  plain: "{PLAIN}sécret",
};
/** Of 100 times "x". */
const longBcrypt = "$2b$04$8NqZO/qlRPKjWA/MqfTq0eXez/sHz4H0Y5U9zXXC1OHWgs6wqUsi6";
const settings = { "auth-type": "basic", "auth-secret": "users", "auth-realm": 'The "shop"' };

let bench: AccessBench;
beforeEach(() => {
  bench = new AccessBench();
});
afterEach(() => bench.close());

test.each(Object.entries(hashes))("a %s hash admits only its password", async (user, hash) => {
  bench.secrets.set("users", { auth: `${user}:${hash}\n` });
  expect(await bench.serve(annotated("web", settings))).toEqual([]);
  // The second time, the correct password is cached.
  for (let time = 0; time < 2; time++) {
    expect(await bench.status(basic(`${user}:sécret`))).toBe(200);
    for (const wrong of ["Sécret", "", "sécret\0", hash])
      expect(await bench.status(basic(`${user}:${wrong}`))).toBe(401);
  }
});

test("the password does not reach the backend", async () => {
  bench.secrets.set("users", { auth: `ann:${hashes.sha1}` });
  await bench.serve(annotated("web", settings));
  for (let time = 0; time < 2; time++)
    expect(await bench.received(basic("ann:sécret"))).not.toHaveProperty("authorization");
});

test("missing or malformed credentials get a challenge", async () => {
  bench.secrets.set("users", { auth: `ann:${hashes.sha1}\n:${hashes.sha1}\nclear:sécret` });
  await bench.serve(annotated("web", settings));
  const attempts = ["sécret", ":sécret", "clear:sécret", "an:sécret"].map(basic);
  for (const headers of [{}, { authorization: "Basic" }, { authorization: "Bearer x" }, ...attempts]) {
    const response = await bench.get("app.test", "/", { headers });
    expect(response.status).toBe(401);
    expect(response.headers.get("www-authenticate")).toBe('Basic realm="The \\"shop\\"", charset="UTF-8"');
  }
});

test("a file may have a BOM, CRLF and comments, and a user's first line applies", async () => {
  const lines = [`\uFEFFann:${hashes.apr1}`, `#bob:${hashes.sha1}`, "", `cy:${hashes.des}:Cy`, "ann:{PLAIN}second"];
  bench.secrets.set("users", { auth: lines.join("\r\n") });
  expect(await bench.serve(annotated("web", settings))).toEqual([]);
  const attempts = ["ann:sécret", "cy:sécret", "#bob:sécret", "bob:sécret", "ann:second"];
  expect(await Promise.all(attempts.map((text) => bench.status(basic(text))))).toEqual([200, 200, 401, 401, 401]);
});

test("auth-map takes a user from each key, and a value cannot add another user", async () => {
  bench.secrets.set("users", { ann: `${hashes.sha512}\n`, bob: "{PLAIN}b\neve:{PLAIN}e" });
  await bench.serve(annotated("web", { ...settings, "auth-secret-type": "auth-map" }));
  const attempts = ["ann:sécret", "bob:b", "eve:e"];
  expect(await Promise.all(attempts.map((text) => bench.status(basic(text))))).toEqual([200, 200, 401]);
});

test("a cached password stops working when its hash changes", async () => {
  for (const [hash, status] of [
    [hashes.md5, 200],
    ["{PLAIN}new", 401],
  ] as const) {
    bench.secrets.set("users", { auth: `ann:${hash}` });
    await bench.serve(annotated("web", settings));
    expect(await bench.status(basic("ann:sécret"))).toBe(status);
  }
});

test("many simultaneous requests with one password share a check", async () => {
  bench.secrets.set("users", { auth: `ann:${hashes.sha512}` });
  await bench.serve(annotated("web", settings));
  const statuses = await Promise.all(Array.from({ length: 60 }, () => bench.status(basic("ann:sécret"))));
  expect(new Set(statuses)).toEqual(new Set([200]));
});

test("bcrypt uses the first 72 bytes, with and without Bun", async () => {
  for (const matches of [matchesHash, matchesPortableBcrypt]) {
    expect(await matches(Buffer.from("x".repeat(100)), longBcrypt)).toBe(true);
    expect(await matches(Buffer.from("x".repeat(71)), longBcrypt)).toBe(false);
    expect(await matches(Buffer.from("sécret"), hashes.bcrypt2y)).toBe(true);
  }
});

describe("the cost of password checks", () => {
  test("an overlong password is rejected without hashing it", async () => {
    const long = "x".repeat(45_000);
    expect(await matchesHash(Buffer.from(long), `{PLAIN}${long}`)).toBe(false);
  });

  test("a slow hash lets other work run", async () => {
    let hasRun = false;
    setImmediate(() => {
      hasRun = true;
    });
    await matchesHash(Buffer.from("guess"), hashes.sha512);
    expect(hasRun).toBe(true);
  });

  test("the queue is bounded and serves clients in turn", async () => {
    const queue = new FairQueue(realClock, { total: 4, perClient: 3, waitMs: 60_000 });
    const order: string[] = [];
    const results = await Promise.all(
      [..."aaaaabc"].map((client) => queue.run(client, async () => void order.push(client))),
    );
    expect(order.join("")).toBe("aabaa");
    expect(results.flatMap((result, at) => (result === "busy" ? [at] : []))).toEqual([4, 6]);
  });

  test("a job that has waited too long is not started", async () => {
    let nowMs = 0;
    const queue = new FairQueue({ ...realClock, monotonicMs: () => nowMs }, { total: 4, perClient: 4, waitMs: 10 });
    const slow = async () => {
      await Promise.resolve();
      nowMs += 11;
      return "done";
    };
    expect(await Promise.all([queue.run("a", slow), queue.run("b", slow)])).toEqual(["done", "busy"]);
    expect(await queue.run("b", slow)).toBe("done");
  });
});
