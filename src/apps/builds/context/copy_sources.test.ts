// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are a Dockerfile's variables
import { expect, test } from "bun:test";
import { decodeFile } from "../../../lib/user_files/decode.ts";
import { copySources, mayCover } from "./copy_sources.ts";
import { isDisposable, isEnvFileName } from "./file_kinds.ts";

const covers = (text: string, path: string, args = {}) =>
  mayCover(
    copySources(text, args).filter(({ from }) => from === undefined),
    path,
  );

test.each([
  "COPY . /www",
  "copy\t--chown=app:app --link ./ .",
  "ADD / /app",
  'COPY ["a b", ".env", "/app/"]',
  "COPY package.json \\\n  # a comment\n\n  .e* /app/",
  "# escape=`\nCOPY a `\n  .env c:/",
  "COPY * ./",
  "COPY --parents **/.env ./",
  "COPY ../.env ./",
  "ONBUILD COPY . .",
  "COPY $FROM_BASE_IMAGE .",
  "ARG A=src\nFROM other\nARG A=.\nCOPY $A .",
  "ARG A=src\nCOPY ${A:+.} .",
  "RUN --mount=target=. make",
  "RUN --mount=type=cache,target=/c --mount=type=bind,src=.env,target=/e make",
  "RUN echo $((1 <<bits))\nCOPY . .",
  "RUN <<EOF\necho\nEOF\nCOPY . .",
])("%j may read .env, also with a BOM and CRLF", (text) => {
  expect(covers(text, ".env")).toBe(true);
  expect(covers(decodeFile(Buffer.from(`\uFEFF${text.replaceAll("\n", "\r\n")}\r\n`)), ".env")).toBe(true);
});

test.each([
  "COPY src .env",
  "COPY *.json .env.example ./",
  "COPY --from=build . .",
  "COPY --exclude=.env . .",
  "# COPY . .",
  "ADD https://example.com/.env /",
  "ARG JAR=target/*.jar\nCOPY ${JAR} app.jar",
  "COPY src/$UNKNOWN .",
  "COPY <<EOF /Dockerfile\nCOPY . .\nEOF",
  "RUN --mount=type=secret,id=env,target=.env --mount=from=build,target=/b cp . .",
])("%j cannot read .env", (text) => expect(covers(text, ".env")).toBe(false));

test("a build argument outranks its default", () => {
  const text = "ARG APP=web\nCOPY apps/$APP .";
  expect(covers(text, "apps/api/.env")).toBe(false);
  expect(covers(text, "apps/api/.env", { APP: "api" })).toBe(true);
});

test("env files, caches and editors' files are known by their names", () => {
  const envFiles = [".env", "api/.env.production", ".env-local", "db.env", ".envrc"];
  const disposable = ["node_modules", "a/__pycache__", "a.pyc", ".idea", "a.swp", "a~", ".DS_Store", ".ruff_cache"];
  const others = [".env.example", "example.env", "env.ts", ".environment", "dist", "vendor", "settings.local.php"];
  const all = [...envFiles, ...disposable, ...others];
  expect(all.filter(isEnvFileName)).toEqual(envFiles);
  expect(all.filter(isDisposable)).toEqual(disposable);
});
