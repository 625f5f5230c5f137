/**
 * A registry that requires a login: `private_registry.ts PORT USER:PASSWORD`. Every name and tag refers to the same
 * image, which contains the empty file /private. A request for /move makes them refer to a new image.
 */
import { createHash } from "node:crypto";
import { processArchitecture } from "../../../src/env/architecture.ts";
import { tarEnd, tarHeader } from "../../../src/lib/tar.ts";

const [port, login = ""] = process.argv.slice(2);
const blobs = new Map<string, Response>();

function addBlob(type: string, bytes: Buffer<ArrayBuffer>) {
  const digest = `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
  const mediaType = `application/vnd.oci.image.${type}`;
  blobs.set(digest, new Response(bytes, { headers: { "content-type": mediaType, "docker-content-digest": digest } }));
  return { mediaType, digest, size: bytes.length };
}

const addJson = (type: string, value: object) => addBlob(`${type}.v1+json`, Buffer.from(JSON.stringify(value)));
const layer = addBlob(
  "layer.v1.tar",
  Buffer.concat([tarHeader({ path: "private", type: "file", mode: 0o644, size: 0 }), tarEnd]),
);
const rootfs = { type: "layers", diff_ids: [layer.digest] };

function addImage() {
  const settings = { Env: [`VERSION=${blobs.size}`] };
  const config = addJson("config", { os: "linux", architecture: processArchitecture(), rootfs, config: settings });
  return addJson("manifest", { schemaVersion: 2, config, layers: [layer] });
}

let manifest = addImage();

Bun.serve({
  port: Number(port),
  hostname: "0.0.0.0",
  fetch({ headers, url }) {
    if (headers.get("authorization") !== `Basic ${btoa(login)}`)
      return new Response(null, { status: 401, headers: { "www-authenticate": 'Basic realm="test"' } });
    if (url.endsWith("/move")) manifest = addImage();
    return blobs.get(/sha256:\w+$/.exec(url)?.[0] ?? manifest.digest)?.clone() ?? new Response(null, { status: 404 });
  },
});
