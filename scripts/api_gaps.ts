/** Reports what a Kubernetes release has that Wherry lacks. See `usage` below, and scripts/kubernetes_api/README.md. */
import { kubernetesMinor } from "../src/api/http/version.ts";
import { allKinds } from "../src/kinds/all.ts";
import { describeGate, findGaps, findGoGaps } from "./kubernetes_api/gaps.ts";
import { type GoApi, loadGoApi } from "./kubernetes_api/go_api.ts";
import { loadPublished, type Published, pinnedRelease } from "./kubernetes_api/published.ts";

const usage = `Usage: bun scripts/api_gaps.ts [VERSION]

Compare Wherry's kinds with a version of the Go module k8s.io/api, such as v0.38 or v0.38.0 (default: ${pinnedRelease}).
Needs Go, to fetch the modules. Exits with 1 if a resource or field is missing or differs, and with 2 on an error.`;

function print(title: string, lines: readonly string[]): void {
  console.log(`\n${title}: ${lines.length}`);
  for (const line of lines) console.log(`  ${line.replaceAll("io.k8s.api.", "")}`);
}

/** Changes to behaviour and validation do not appear in the types, so only the feature gates reveal them. */
function changedGates(published: Published): string[] {
  return [...published.gates]
    .filter(([, state]) => Number(state.version.split(".")[1]) > kubernetesMinor && state.preRelease !== "Alpha")
    .map(([name]) => describeGate(name, published));
}

/** A module mirror may have k8s.io/api and lack k8s.io/kubernetes, which is much larger. */
function loadIfAvailable(api: GoApi): Published | undefined {
  try {
    return loadPublished(api);
  } catch (error) {
    console.error(`warning: ${error instanceof Error ? error.message : error}`);
    console.error(
      "warning: comparing only kinds, fields and protobuf numbers, because the rest needs k8s.io/kubernetes",
    );
    return undefined;
  }
}

function report(version: string): number {
  const api = loadGoApi(version);
  const published = loadIfAvailable(api);
  const { missingResources, missingFields, changedFields, removed } = published
    ? findGaps(allKinds, published)
    : findGoGaps(allKinds, api);
  console.log(`Wherry serves Kubernetes 1.${kubernetesMinor}. Compared with k8s.io/api ${api.release}:`);
  print("Stable resources that Wherry lacks", missingResources);
  print("Fields that Wherry lacks", missingFields);
  print("Fields that differ", changedFields);
  print("Served only by Wherry", removed);
  if (published)
    print(`Beta, stable and deprecated feature gates that changed after 1.${kubernetesMinor}`, changedGates(published));
  return missingResources.length + missingFields.length + changedFields.length === 0 ? 0 : 1;
}

const [version = pinnedRelease, ...extra] = process.argv.slice(2);
if (version === "--help" || version === "-h") console.log(usage);
else
  try {
    if (extra.length > 0 || !/^v0\.\d+(\.\d+(-[\w.]+)?)?$/.test(version))
      throw new Error(`"${[version, ...extra].join(" ")}" is not a version of k8s.io/api\n\n${usage}`);
    process.exitCode = report(version);
  } catch (error) {
    console.error(`error: ${error instanceof Error ? error.message : error}`);
    process.exitCode = 2;
  }
