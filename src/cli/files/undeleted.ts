/** Tells the owner of an undeleted app about the data that it had outside its volumes. */
import { visibleText } from "../../apps/check/outside_data/advice.ts";
import { appCommand } from "../../health/diagnosis/command_text.ts";
import type { Cli } from "../cli.ts";
import { listFiles } from "./select.ts";

/** An undeleted app has a new record, so the nodes take those files for an earlier app's. */
export async function nameEarlierFiles(cli: Cli, app: { readonly namespace: string; readonly name: string }) {
  const target = { namespace: app.namespace, app: app.name, includesEarlier: true };
  const listing = await listFiles(cli, target).catch(() => undefined);
  const places = listing?.sets.flatMap(({ state, places }) => (state === "running" ? [] : places)) ?? [];
  const paths = new Set(places.flatMap(({ path, isFromStart }) => (isFromStart ? [] : path)));
  if (paths.size === 0) return;
  const restore = appCommand("files", app, "--earlier", "--restore");
  const copy = appCommand("files", app, "--earlier", "--to", `${app.name}-files`);
  await cli.warn(
    `warning: ${app.name} starts without the data that it had outside its volumes: ${visibleText([...paths].join(", "))}. To get a copy, run: ${copy}\nTo give it back to the app, deploy with a volume there, and then run: ${restore}`,
  );
}
