/**
 * Counts the wrong verdicts of `wherry deploy --wait` under visitors' traffic. See "Verdicts" in ../benchmarks.md.
 *
 * Usage: bun bench/deploy/verdicts.ts EXECUTABLE ADDRESS
 * The cluster of the current kubeconfig must be disposable, serve HTTPS at ADDRESS, and have the image busybox:1.36.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

const [executable, address] = process.argv.slice(2);
if (executable === undefined || address === undefined) throw new Error("give the executable and the cluster's address");

const appCount = 5;
/** What each of an app's deploys breaks. */
const faults = ["none", "none", "form", "none", "none", "none", "api", "none"] as const;
type Fault = (typeof faults)[number];

/** Every request fails with a chance of 2%, and so does every path that the app does not know. */
const handler = String.raw`#!/bin/sh
case "$REQUEST_METHOD $PATH_INFO" in
  "GET /" | "GET /products/"*) status=200 ;;
  "POST /orders") [ "$FAULT" = form ] && status=500 || status=303 ;;
  "GET /api/items/"*) [ "$FAULT" = api ] && status=500 || status=200 ;;
  *) status=500 ;;
esac
[ $((RANDOM % 50)) != 0 ] || status=500
printf 'Status: %s Status\r\nContent-Type: text/plain\r\n\r\nanswer' $status`;

const start = `mkdir -p /www/cgi-bin && cd /www/cgi-bin && printf %s "$HANDLER" >app && chmod +x app
printf '#!/bin/sh\\nPATH_INFO=/ exec /www/cgi-bin/app' >index.cgi && chmod +x index.cgi && exec httpd -f -p 8080 -h /www`;

const escaped = (text: string) => text.replaceAll("$", () => "$$");
const web = {
  image: "busybox:1.36",
  init: true,
  restart: "always",
  expose: [8080],
  environment: { HANDLER: escaped(handler), FAULT: "$FAULT", VERSION: "$VERSION" },
  command: ["sh", "-c", escaped(start)],
};

const randomWord = () => Math.random().toString(36).slice(2).replace(/\d/g, "");
const randomId = () => Math.floor(Math.random() * 100_000);

/** Each visitor sends a request every second. The last one is a scanner. */
const visitors: readonly (() => readonly [method: string, path: string])[] = [
  () => ["GET", `/products/${randomWord()}`],
  () => ["POST", "/orders"],
  () => ["GET", `/api/items/${randomId()}`],
  () => ["GET", `/${randomWord()}${Math.random() < 0.5 ? ".php" : ""}`],
];

function startTraffic(host: string): () => void {
  const options = { headers: { host }, redirect: "manual", tls: { rejectUnauthorized: false } } as const;
  const timer = setInterval(() => {
    for (const [method, path] of visitors.map((next) => next()))
      fetch(`https://${address}/cgi-bin/app${path}`, { ...options, method, signal: AbortSignal.timeout(30_000) })
        .then((response) => response.text())
        .catch(() => undefined);
  }, 1000);
  return () => clearInterval(timer);
}

async function wherry(cwd: string, ...args: string[]) {
  const child = Bun.spawn([resolve(executable ?? ""), ...args], { cwd, stdout: "pipe", stderr: "pipe" });
  const texts = await Promise.all([child.stdout, child.stderr].map((stream) => new Response(stream).text()));
  return { code: await child.exited, output: texts.join("") };
}

async function runApp(root: string, name: string): Promise<{ readonly fault: Fault; readonly isRight: boolean }[]> {
  const directory = join(root, name);
  const host = `${name}.test`;
  mkdirSync(directory);
  writeFileSync(join(directory, "compose.yaml"), JSON.stringify({ services: { web } }));
  const deploy = (version: number, fault: Fault, ...flags: string[]) =>
    wherry(directory, "deploy", "-e", `VERSION=${version}`, "-e", `FAULT=${fault}`, "--wait", ...flags);
  const stopTraffic = startTraffic(host);
  try {
    const first = await deploy(0, "none", "--host", host, "--tls", "internal");
    if (first.code !== 0) throw new Error(`the first deploy of ${name} has failed: ${first.output}`);
    const results = [];
    for (const [index, fault] of faults.entries()) {
      const startMs = performance.now();
      const { code, output } = await deploy(index + 1, fault);
      const isRolledBack = code === 1 && output.includes("Rolled back") && output.includes("got status 500");
      const isRight = fault === "none" ? code === 0 : isRolledBack && !output.includes("probably not the cause");
      const seconds = Math.round((performance.now() - startMs) / 1000);
      console.log(
        `${name}, fault ${fault}: exit code ${code} after ${seconds} s${isRight ? "" : `, WRONG\n${output}`}`,
      );
      results.push({ fault, isRight });
    }
    return results;
  } finally {
    stopTraffic();
    await wherry(directory, "remove", name, "--volumes", "--yes");
  }
}

const root = mkdtempSync(join(tmpdir(), "verdicts-"));
try {
  const names = Array.from({ length: appCount }, (_, index) => `verdicts${index}`);
  const results = (await Promise.all(names.map((name) => runApp(root, name)))).flat();
  for (const [title, own] of Map.groupBy(results, ({ fault }) => (fault === "none" ? "passed" : "were rolled back")))
    console.log(`${own.filter(({ isRight }) => isRight).length} of ${own.length} ${title}`);
  process.exitCode = results.every(({ isRight }) => isRight) ? 0 : 1;
} finally {
  rmSync(root, { recursive: true });
}
