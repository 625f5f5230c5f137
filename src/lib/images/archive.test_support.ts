/** Builds test archives in the formats that `docker save` writes. */
import { createHash } from "node:crypto";
import { tarEnd, tarHeader, tarPadding } from "../tar.ts";

export type Files = Map<string, string>;

export const digestOf = (text: string) => `sha256:${createHash("sha256").update(text).digest("hex")}`;
export const blobPathOf = (text: string) => `blobs/${digestOf(text).replace(":", "/")}`;

export const configOf = (architecture: string, layers: readonly string[]) =>
  JSON.stringify({ os: "linux", architecture, rootfs: { diff_ids: layers.map(digestOf) } });

/** The files of an archive from Docker 24 or older. */
export function classicFiles(name: string, architecture: string, layers: readonly string[]): Files {
  const paths = layers.map((layer) => `${layer}/layer.tar`);
  return new Map([
    ...layers.map((layer) => [`${layer}/layer.tar`, layer] as const),
    ["c.json", configOf(architecture, layers)],
    ["manifest.json", JSON.stringify([{ Config: "c.json", RepoTags: [name], Layers: paths }])],
  ]);
}

/**
 * The files of an archive from Docker's containerd image store. The archive includes a build attestation, which has the
 * architecture "unknown". `manifest.json` lists only the first architecture.
 */
export function ociFiles(name: string, layersByArchitecture: Readonly<Record<string, readonly string[]>>): Files {
  const files: Files = new Map();
  const addBlob = (text: string) => {
    files.set(blobPathOf(text), text);
    return { digest: digestOf(text) };
  };
  const variants = Object.entries({ ...layersByArchitecture, unknown: ["{}"] });
  const manifests = variants.map(([architecture, layers]) =>
    addBlob(JSON.stringify({ config: addBlob(configOf(architecture, layers)), layers: layers.map(addBlob) })),
  );
  const index = { ...addBlob(JSON.stringify({ manifests })), annotations: { "io.containerd.image.name": name } };
  const [architecture = "", layers = []] = variants[0] ?? [];
  const firstManifest = {
    Config: blobPathOf(configOf(architecture, layers)),
    RepoTags: [name],
    Layers: layers.map(blobPathOf),
  };
  return files
    .set("index.json", JSON.stringify({ manifests: [index] }))
    .set("manifest.json", JSON.stringify([firstManifest]))
    .set("oci-layout", '{"imageLayoutVersion":"1.0.0"}');
}

export function tarOf(files: Files): Uint8Array {
  const entries = [...files].flatMap(([path, text]) => [
    tarHeader({ path, type: "file", mode: 0o644, size: text.length }),
    Buffer.from(text),
    tarPadding(text.length),
  ]);
  return Buffer.concat([...entries, tarEnd]);
}

export async function* chunksOf(bytes: Uint8Array, size = 100): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}
