/**
 * A separate network namespace for the browser, on the servers' network. Chromium aborts all requests when its host's
 * addresses change, so on a node it would lose them whenever a pod starts or stops.
 */
import { chmod, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Browser, chromium } from "playwright-core";
import { capture, must } from "./command.ts";
import type { TestNetwork } from "./docker_in_namespace.ts";

export interface BrowserHost {
  readonly name: string;
  inside(...command: string[]): Promise<string>;
  destroy(): Promise<void>;
}

export async function browserHost(name: string, network: TestNetwork): Promise<BrowserHost> {
  const inside = (...command: string[]) => must("nsenter", [`--net=/var/run/netns/${name}`, ...command]);
  const destroy = async () => void (await capture("ip", ["netns", "del", name]));
  await destroy();
  await must("ip", ["netns", "add", name]);
  await inside("ip", "link", "set", "lo", "up");
  await inside("ip", "link", "add", "uplink0", "type", "veth", "peer", "name", "browser0", "netns", network.name);
  await network.inside("ip", "link", "set", "browser0", "master", "wharf0", "up");
  // Disable automatic IPv6 addresses, because they would appear seconds later and abort requests.
  await inside("ip", "link", "set", "uplink0", "addrgenmode", "none");
  await inside("ip", "address", "add", "192.0.2.20/24", "dev", "uplink0");
  await inside("ip", "link", "set", "uplink0", "up");
  return { name, inside, destroy };
}

const quietFlags = [
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--disable-gpu",
  "--disable-software-rasterizer",
];

/** Otherwise, Chromium starts renderers for its own user interface in each context, which takes two CPU-seconds. */
const unusedFeatures = [
  "InitialWebUI",
  "PreloadTopChromeWebUI",
  "SpareRendererForSitePerProcess",
  "WebUIOmniboxAimPopup",
  "WebUIOmniboxFullPopup",
  "WebUIOmniboxPopup",
  "WebUIReloadButton",
];

/** Chromium uses only the last --disable-features flag, so the script extends the one that Playwright passes. */
const launchScript = (namespace: string) => `#!/bin/sh
for flag; do
  shift
  case $flag in --disable-features=*) flag=$flag,${unusedFeatures.join()} ;; esac
  set -- "$@" "$flag"
done
exec nsenter --net=/var/run/netns/${namespace} chromium "$@"
`;

/** Launches Debian's Chromium in the given network namespace. */
export async function browserOn(namespace: string, flags: readonly string[] = []): Promise<Browser> {
  const directory = await mkdtemp(join(tmpdir(), "wherry-browser-"));
  const executablePath = join(directory, "browser");
  await writeFile(executablePath, launchScript(namespace));
  await chmod(executablePath, 0o755);
  try {
    return await chromium.launch({ executablePath, args: [...quietFlags, ...flags], handleSIGINT: false });
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
