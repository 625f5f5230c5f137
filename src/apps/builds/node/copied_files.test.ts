import { expect, test } from "bun:test";
import { gzipSync } from "node:zlib";
import { tarEnd, tarHeader, tarPadding } from "../../../lib/tar.ts";
import { copiedFilesIn } from "./copied_files.ts";

function tarOf(files: readonly (readonly [path: string, bytes: Uint8Array])[]): Buffer {
  const entries = files.flatMap(([path, bytes]) => [
    tarHeader({ path, type: "file", mode: 0o644, size: bytes.length }),
    bytes,
    tarPadding(bytes.length),
  ]);
  return Buffer.concat([...entries, tarEnd]);
}

/** An instruction, and the files of its layer if it has one. */
type Step = readonly [instruction: string, ...files: string[]];

async function* imageOf(steps: readonly Step[], encode: (layer: Buffer) => Uint8Array): AsyncGenerator<Uint8Array> {
  const layers = steps
    .filter((step) => step.length > 1)
    .map(([, ...files], at) => [`${at}.tar`, encode(tarOf(files.map((path) => [path, Buffer.from("a")])))] as const);
  const history = steps.map((step) => ({ created_by: step[0], empty_layer: step.length === 1 }));
  const config = { os: "linux", architecture: "amd64", rootfs: {}, history };
  const manifest = [{ Config: "config.json", RepoTags: ["web:latest"], Layers: layers.map(([path]) => path) }];
  const archive = tarOf([
    ...layers,
    ["config.json", Buffer.from(JSON.stringify(config))],
    ["manifest.json", Buffer.from(JSON.stringify(manifest))],
  ]);
  for (let at = 0; at < archive.length; at += 100) yield archive.subarray(at, at + 100);
}

test.each([
  ["plain", (layer: Buffer) => layer],
  ["compressed", (layer: Buffer) => gzipSync(layer)],
])("the files that were copied from the context are found in %s layers", async (_, encode) => {
  const steps: Step[] = [
    ["ADD rootfs.tar.gz / # buildkit", "bin/sh"],
    ["COPY /target/ / # buildkit", "usr/local/go/go.env"],
    ["WORKDIR /srv"],
    ["WORKDIR app"],
    ["COPY --chown=1:1 . . # buildkit", "srv/app/dist/a.js", "srv/app/.env", "srv/app/node_modules/a.js"],
    ["RUN /bin/sh -c make # buildkit", "srv/app/build/a.js"],
    ["COPY deploy/prod.env /etc/app.conf # buildkit", "etc/app.conf"],
    ["COPY conf/*.ini public /www/ # buildkit", "www/db.ini", "www/css/a.css"],
    ["COPY /build /other # buildkit", "other/.env.local", "other/out/a.js"],
  ];
  expect(await copiedFilesIn(imageOf(steps, encode))).toEqual([
    ".env",
    "deploy/prod.env",
    ".env.local",
    "dist/a.js",
    "conf/db.ini",
    "public/css/a.css",
  ]);
});

test.each<[Step, string[]]>([
  [["COPY /app /app # buildkit", "app/config.json"], ["config.json"]],
  [["COPY /srv/web . # buildkit", "srv/web/config.json"], ["config.json"]],
  [
    ["COPY /src /opt/x # buildkit", "opt/x/Dockerfile", "opt/x/config.json"],
    ["Dockerfile", "config.json"],
  ],
  [["COPY /srv/web/dist /www # buildkit", "www/index.html"], []],
  [["COPY /venv /venv # buildkit", "venv/lib/a.py"], []],
])("a copy from another stage counts if it is of the project's directory (%j)", async (step, expected) => {
  expect(await copiedFilesIn(imageOf([["WORKDIR /srv/web"], step], (layer) => layer))).toEqual(expected);
});
