import { expect, onTestFinished, test } from "bun:test";
import { mkdtemp, rm } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Clock } from "../../../env/clock.ts";
import { realClock } from "../../../env/real/clock.ts";
import { DockerConnection } from "./connection.ts";
import { DockerImages } from "./images.ts";

/** The responses of Docker 28.5 with the containerd store, while an image is loaded and removed. */
const removed = [404, "NotFound: content digest sha256:75: not found"] as const;
const configRemoved = [404, `failed to read config content: ${removed[1]}`] as const;
const changed = [500, "consistency error: data changed during operation, retry"] as const;

const image = { Id: "sha256:1", RepoTags: ["web:1"], RepoDigests: [], Size: 1, Os: "linux", Architecture: "amd64" };

/** Skips the pauses between retries, but not the timeouts of requests. */
const clock: Clock = {
  now: () => realClock.now(),
  monotonicMs: () => realClock.monotonicMs(),
  schedule: (delayMs, callback) => realClock.schedule(delayMs < 10_000 ? 0 : delayMs, callback),
};

/** A Docker daemon that has one image, and fails the first `count` reads of images. */
async function failingDocker([status, message]: readonly [number, string], count: number) {
  const directory = await mkdtemp(join(tmpdir(), "wherry-images-"));
  const reads: string[] = [];
  const daemon = createServer(({ url = "" }, response) => {
    const send = (code: number, body: unknown) =>
      response.writeHead(code, { "content-type": "application/json" }).end(JSON.stringify(body));
    if (url.startsWith("/version")) send(200, { Version: "28", ApiVersion: "1.51", Arch: "amd64" });
    else if (reads.push(url) <= count) send(status, { message });
    else send(200, url.includes("/images/json") ? [image] : image);
  });
  onTestFinished(async () => {
    daemon.closeAllConnections();
    daemon.close();
    await rm(directory, { recursive: true });
  });
  const socket = join(directory, "docker.sock");
  await new Promise<void>((resolve) => daemon.listen(socket, resolve));
  return { images: new DockerImages(new DockerConnection(`unix://${socket}`, clock)), reads };
}

test.each([removed, configRemoved, changed])(
  "the images are listed although Docker first says %d %s",
  async (status, message) => {
    const { images } = await failingDocker([status, message], 3);
    expect(await images.list()).toMatchObject([{ id: image.Id }]);
  },
);

test("an image that changes during its inspection is inspected again", async () => {
  const { images } = await failingDocker(changed, 3);
  expect(await images.status("web:1")).toMatchObject({ id: image.Id });
});

test("a list that keeps failing reports Docker's error", async () => {
  const { images } = await failingDocker(removed, Number.POSITIVE_INFINITY);
  await expect(images.list()).rejects.toThrow(`Cannot list the images: ${removed[1]}`);
});

test("a missing image and other errors are not retried", async () => {
  const missing = await failingDocker([404, "No such image: web:1"], 1);
  expect(await missing.images.status("web:1")).toBeUndefined();
  const broken = await failingDocker([500, "input/output error"], 1);
  await expect(broken.images.list()).rejects.toThrow("input/output error");
  expect([missing.reads.length, broken.reads.length]).toEqual([1, 1]);
});
