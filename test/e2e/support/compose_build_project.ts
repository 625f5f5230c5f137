// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are Compose variables
/** A Compose project whose two images use every supported key of `build`. Each key leaves a trace in /out. */
export const composeBuildProject: Readonly<Record<string, string>> = {
  "compose.yaml": `services:
  web:
    build:
      context: ./app
      dockerfile: ../docker/web.Dockerfile
      target: runtime
      args: { TEXT: "a b=$$c", NUMBER: 1.10, EMPTY: "", FROM_FILE: , UNSET: , DERIVED: "\${FROM_FILE}!" }
      labels: [team=shop]
      secrets: [key, { source: token, target: renamed }]
      additional_contexts: { assets: ./assets, parent: "service:base", tools: "docker-image://busybox:1.36" }
  base:
    scale: 0
    build:
      context: app
      args: [WORD=inline]
      dockerfile_inline: |
        FROM busybox:1.36
        ARG WORD
        ENV BASE=$$WORD-\${FROM_FILE}
        COPY . /out/base
secrets:
  key: { file: ./key.txt }
  token: { environment: TOKEN }
`,
  ".env": "FROM_FILE=dotenv\nTOKEN=sesame-street\n",
  "key.txt": "open-barley\n",
  "docker/web.Dockerfile": `FROM parent AS runtime
ARG TEXT NUMBER EMPTY=default FROM_FILE UNSET=default DERIVED
COPY . /out/web
COPY --from=assets . /out/assets
COPY --from=tools /etc/passwd /out/
RUN --mount=type=secret,id=key --mount=type=secret,id=renamed md5sum /run/secrets/* >/out/secrets && \\
    echo "$BASE|$TEXT|$NUMBER|$EMPTY|$FROM_FILE|$UNSET|$DERIVED" >/out/index.html
EXPOSE 8080
STOPSIGNAL SIGKILL
CMD ["httpd", "-f", "-p", "8080", "-h", "/out"]
FROM runtime
RUN false
`,
  "docker/web.Dockerfile.dockerignore": "*\n!src\nsrc/**/*.tmp\n",
  "app/.dockerignore": "\ufeff*.log\r\n# comment\r\n!keep.log\r\n/cache/\r\n!cache/seed\r\n**/deep\r\n",
  "assets/.dockerignore": "*.psd\n",
  ...Object.fromEntries(
    [
      ...["app/debug.log", "app/keep.log", "app/cache/seed", "app/cache/junk", "app/src/nested.log"],
      ...["app/src/a.tmp", "app/src/deep/b.tmp", "app/src/deep/ä b.txt", "assets/logo.svg", "assets/logo.psd"],
    ].map((path) => [path, `${path}\n`]),
  ),
};
