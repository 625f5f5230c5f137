/**
 * Builds container images in the archive format that `docker load` reads, which works with every Docker version and
 * needs no registry. Unlike `docker import`, `docker load` sets the complete image configuration, including the stop
 * signal. The same entries always produce the same bytes, and therefore the same image ID.
 */
import { createHash } from "node:crypto";
import { tarEnd, tarHeader, tarPadding } from "../../lib/tar.ts";

export type TarEntry =
  | { readonly path: string; readonly type: "file"; readonly mode: number; readonly content: Uint8Array }
  | { readonly path: string; readonly type: "directory"; readonly mode: number }
  | { readonly path: string; readonly type: "symlink"; readonly target: string };

export interface ImageConfig {
  /** For example "nginx:latest". */
  readonly tags: readonly string[];
  /** A GOARCH value, such as "amd64". */
  readonly architecture: string;
  readonly entrypoint?: readonly string[];
  readonly command?: readonly string[];
  readonly environment?: readonly string[];
  readonly workingDirectory?: string;
  readonly user?: string;
  readonly exposedPorts?: readonly string[];
  readonly stopSignal?: string;
  readonly labels?: Readonly<Record<string, string>>;
}

const encoder = new TextEncoder();

/** Writes the entries in order, owned by root and dated 1970. A directory must precede its contents. */
export function tar(entries: readonly TarEntry[]): Uint8Array {
  const parts = entries.flatMap((entry) => {
    if (entry.type !== "file") return [tarHeader({ mode: 0o777, ...entry, size: 0 })];
    const { content, ...header } = entry;
    return [tarHeader({ ...header, size: content.length }), content, tarPadding(content.length)];
  });
  return Buffer.concat([...parts, tarEnd]);
}

const sha256 = (bytes: Uint8Array | string) => createHash("sha256").update(bytes).digest("hex");

/** Builds a single-layer image for `docker load`. `id` is the image ID that Docker will assign, without "sha256:". */
export function imageArchive(config: ImageConfig, layer: readonly TarEntry[]): { id: string; bytes: Uint8Array } {
  const layerBytes = tar(layer);
  const layerDigest = sha256(layerBytes);
  const created = "1970-01-01T00:00:00Z";
  const image = {
    architecture: config.architecture,
    os: "linux",
    created,
    config: {
      ...(config.entrypoint ? { Entrypoint: config.entrypoint } : {}),
      ...(config.command ? { Cmd: config.command } : {}),
      Env: config.environment ?? ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"],
      ...(config.workingDirectory ? { WorkingDir: config.workingDirectory } : {}),
      ...(config.user ? { User: config.user } : {}),
      ...(config.exposedPorts ? { ExposedPorts: Object.fromEntries(config.exposedPorts.map((p) => [p, {}])) } : {}),
      ...(config.stopSignal ? { StopSignal: config.stopSignal } : {}),
      Labels: config.labels ?? {},
    },
    rootfs: { type: "layers", diff_ids: [`sha256:${layerDigest}`] },
    history: [{ created, created_by: "wherry" }],
  };
  const imageJson = encoder.encode(JSON.stringify(image));
  const id = sha256(imageJson);
  const manifest = [{ Config: `${id}.json`, RepoTags: config.tags, Layers: [`${layerDigest}/layer.tar`] }];
  const bytes = tar([
    { path: `${id}.json`, type: "file", mode: 0o644, content: imageJson },
    { path: layerDigest, type: "directory", mode: 0o755 },
    { path: `${layerDigest}/VERSION`, type: "file", mode: 0o644, content: encoder.encode("1.0") },
    { path: `${layerDigest}/layer.tar`, type: "file", mode: 0o644, content: layerBytes },
    { path: "manifest.json", type: "file", mode: 0o644, content: encoder.encode(JSON.stringify(manifest)) },
  ]);
  return { id, bytes };
}
