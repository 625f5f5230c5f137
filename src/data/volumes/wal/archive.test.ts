import { expect, test } from "bun:test";
import { TestBucket, testAccess } from "../../backup/bucket.test_support.ts";
import { s3Destination } from "../../backup/s3.ts";
import { repositoryName } from "../repository/repository.ts";
import { WalArchive } from "./archive.ts";
import { segmentAt } from "./history.test_support.ts";

test("a bucket gets encrypted segments only beside the repository, and none passes for another", async () => {
  const bucket = new TestBucket();
  const archive = new WalArchive(s3Destination(bucket.httpClient, "s3://harbour/a", testAccess), "secret");
  const content = Buffer.from("an order");
  const segmentOf = (hour: number, series: string) => ({
    ...segmentAt(hour, series.repeat(16)),
    digest: archive.digestOf(content),
  });
  const first = segmentOf(1, "a");
  const second = segmentOf(2, "a");
  const foreign = segmentOf(1, "b");
  await expect(archive.write(first, content)).rejects.toThrow("lacks the cluster's backups");

  bucket.put(`a/${repositoryName("secret")}/config`);
  for (const segment of [first, second, foreign]) await archive.write(segment, content);
  await expect(archive.write(first, content)).rejects.toThrow("already exists");
  expect(await archive.list(first.series)).toEqual([first, second]);
  expect(await archive.read(first)).toEqual(content);

  const [, stored, , other] = bucket.versions;
  expect(Buffer.from(stored?.body ?? []).includes(content)).toBe(false);
  bucket.put(stored?.key ?? "", other?.body);
  expect(await archive.read(first)).toBeUndefined();
  await archive.remove([second], new AbortController().signal);
  expect(await archive.list()).toEqual([first, foreign]);
});
