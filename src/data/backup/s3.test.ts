import { describe, expect, test } from "bun:test";
import { firstText, parseXmlRoot } from "../../lib/xml/elements.ts";
import { s3Failure, TestBucket, testAccess } from "./bucket.test_support.ts";
import type { Destination } from "./destination.ts";
import { type S3Access, s3Destination } from "./s3.ts";
import { bucketUrl } from "./s3_client.ts";

function setUp(url = "s3://harbour/p", access: Partial<S3Access> = {}) {
  const bucket = new TestBucket();
  return { bucket, destination: s3Destination(bucket.httpClient, url, { ...testAccess, ...access }) };
}

async function write(destination: Destination, file: string, bytes = 10): Promise<void> {
  const content = async function* () {
    yield new Uint8Array(bytes).fill(7);
  };
  await destination.write(file, content(), async (readBack) => {
    expect(Buffer.concat(await Array.fromAsync(readBack)).length).toBe(bytes);
  });
}

describe("uploads", () => {
  test.each([10, 17 << 20])("an upload of %d bytes succeeds even if every request fails once", async (bytes) => {
    const { bucket, destination } = setUp();
    bucket.intercept = () =>
      bucket.requests.length % 2 === 1 ? s3Failure(503, "SlowDown", "Slow down", { "retry-after": "7" }) : undefined;
    await write(destination, "a", bytes);
    expect(bucket.keys()).toEqual(["p/a"]);
    expect(new Set(bucket.delaysMs)).toEqual(new Set([7000]));
  });

  test.each([
    [200, "InternalError"],
    [400, "RequestTimeout"],
    [500, "InternalError"],
  ])("an upload is retried a limited number of times after status %d with the error code %s", async (status, code) => {
    const { bucket, destination } = setUp();
    let remainingFailures = 1;
    bucket.intercept = ({ method }) =>
      method === "PUT" && remainingFailures-- > 0 ? s3Failure(status, code) : undefined;
    await write(destination, "a");
    remainingFailures = 100;
    await expect(write(destination, "b")).rejects.toThrow(`rejected PUT s3://harbour/p/b: ${status}, ${code}`);
    expect(bucket.keys()).toEqual(["p/a"]);
  });

  test("an upload never replaces an existing object", async () => {
    const { destination } = setUp();
    await write(destination, "a");
    await expect(write(destination, "a")).rejects.toThrow("s3://harbour/p/a already exists");
  });
});

test.each(["it's", 'a&b <"c">', "a+b c%20", "größe (1)*"])(
  "a listing with the prefix %s follows pagination",
  async (prefix) => {
    const { bucket, destination } = setUp(`s3://harbour/${prefix}`);
    for (const file of ["a", "b", "c"]) await write(destination, file);
    bucket.put(`${prefix}/below/d`);
    expect((await destination.list()).map(({ name }) => name)).toEqual(["a", "b", "c"]);
    expect(bucket.keys()[0]).toBe(`${prefix}/a`);
  },
);

test("XML entities and character references are decoded, but not twice", () => {
  expect(firstText(parseXmlRoot("<R><Key>&#39;&#x27;&apos;&amp;lt;&#x1F600;&other;</Key></R>"), "Key")).toBe(
    "'''&lt;😀&other;",
  );
});

test("a malformed or endless listing is an error", async () => {
  const { bucket, destination } = setUp();
  bucket.intercept = () => new Response("<html>Sign in</html>");
  await expect(destination.list()).rejects.toThrow("did not return a bucket listing");
  bucket.intercept = () => new Response("<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>");
  await expect(destination.list()).rejects.toThrow("returned no continuation token");
});

test("only the first deletion in a bucket without versions lists them", async () => {
  const { bucket, destination } = setUp();
  let listings = 0;
  bucket.intercept = ({ url }) => {
    listings += Number(url.searchParams.has("versions"));
    return undefined;
  };
  for (const file of ["a", "b"]) await write(destination, file).then(() => destination.remove(file));
  expect([bucket.keys(), listings]).toEqual([[], 1]);
});

describe("in a versioned bucket", () => {
  async function setUpVersioned() {
    const { bucket, destination } = setUp();
    bucket.isVersioned = true;
    for (const key of ["p/a", "p/a", "p/a.copy"]) bucket.put(key);
    return { bucket, destination };
  }

  test("a deletion removes every version of the object and leaves other objects alone", async () => {
    const { bucket, destination } = await setUpVersioned();
    await destination.remove("a");
    expect(bucket.versions.map(({ key }) => key)).toEqual(["p/a.copy"]);
  });

  test.each(["versions", "versionId"])(
    "if requests with the query parameter %s are denied, a deletion only hides the object and reports an error",
    async (name) => {
      const { bucket, destination } = await setUpVersioned();
      bucket.intercept = ({ url }) => (url.searchParams.has(name) ? s3Failure(403, "AccessDenied") : undefined);
      await expect(destination.remove("a")).rejects.toThrow("p/a is hidden but still uses space");
      expect(bucket.keys()).toEqual(["p/a.copy"]);
    },
  );

  test("a locked object stays visible, so that its deletion can be retried later", async () => {
    const { bucket, destination } = await setUpVersioned();
    const message = "Access Denied because object protected by object lock.";
    bucket.intercept = ({ url }) =>
      url.searchParams.has("versionId") ? s3Failure(403, "AccessDenied", message) : undefined;
    await expect(destination.remove("a")).rejects.toThrow(message);
    expect(bucket.keys()).toEqual(["p/a", "p/a.copy"]);
  });
});

test.each([
  ["https://s3.eu-west-1.amazonaws.com", "auto", "shop", "https://shop.s3.eu-west-1.amazonaws.com"],
  ["https://s3.eu-west-1.amazonaws.com", "auto", "shop.example", "https://s3.eu-west-1.amazonaws.com/shop.example"],
  ["https://s3.eu-west-1.amazonaws.com", undefined, "shop", "https://s3.eu-west-1.amazonaws.com/shop"],
  ["https://store.test:9000/s3/", "auto", "shop", "https://store.test:9000/s3/shop"],
  ["https://store.test:9000", "virtual", "shop", "https://shop.store.test:9000"],
] as const)(
  "with endpoint %s and addressing style %s, bucket %s has the URL %s",
  (endpoint, addressingStyle, bucket, url) => {
    expect(bucketUrl({ ...testAccess, endpoint, addressingStyle }, bucket)).toBe(url);
  },
);

test("requests use virtual-hosted style, and their signature covers the session token", async () => {
  const { bucket, destination } = setUp("s3://harbour", { addressingStyle: "virtual", sessionToken: "token" });
  await write(destination, "a");
  expect(bucket.requests.at(-1)?.url.href).toBe("https://harbour.store.test/a");
  for (const { headers } of bucket.requests) {
    expect(headers.get("x-amz-security-token")).toBe("token");
    expect(headers.get("authorization")).toContain("x-amz-security-token");
  }
});

test("errors name the invalid setting", async () => {
  expect(() => setUp("s3://harbour", { endpoint: "store.test:9000" })).toThrow('AWS_ENDPOINT_URL is "store.test:9000"');
  expect(() => setUp("s3://harbour/a/../b")).toThrow("in its prefix");
  const { bucket, destination } = setUp();
  bucket.intercept = () => s3Failure(301, "PermanentRedirect", "Moved", { "x-amz-bucket-region": "eu-west-1" });
  await expect(destination.list()).rejects.toThrow("the bucket is in eu-west-1: check AWS_REGION");
});

test("finds restic's files even though restic collapses repeated slashes in the prefix", async () => {
  const { bucket, destination } = setUp("s3://harbour/a//b");
  bucket.put("a/b/repository/config");
  await write(destination, "archive");
  expect([await destination.contains("repository/config"), await destination.contains("archive")]).toEqual([
    true,
    true,
  ]);
});
