import { DocPage } from "../../e2e/support/doc_page.ts";
import type { Lab } from "./lab.ts";

/** Starts three servers of the current build, without apps. `images` is as for `Lab.loadImages`. */
export async function installServers(lab: Lab, images: Readonly<Record<string, string>>): Promise<void> {
  const [first, ...others] = lab.hosts;
  await lab.create();
  // On every host, because the servers would take longer to copy them.
  await lab.loadImages(lab.hosts, images);
  const directory = lab.sharePackage("current");
  await lab.install(first, directory, new DocPage("tutorials/first-site").script("apt install"));
  await lab.untilStatus(first, "single server", ["backup"]);
  for (const host of lab.hosts) await lab.install(host, directory, lab.tutorial.command("apt install"));
  for (const host of others) await lab.join(host, "server");
}
